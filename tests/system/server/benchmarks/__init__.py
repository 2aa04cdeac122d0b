"""Short runs of the programs in loadtests/, which check that they measure what they claim."""
