# An installation without any values.
{}
