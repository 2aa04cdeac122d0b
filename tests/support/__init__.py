"""What tests of several areas share: real servers and databases, emulators, fault injection, and waiting."""
