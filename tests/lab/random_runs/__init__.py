"""The runs that a seed draws: chaos, the life of a protected host, Docker's options and the file oracle. See ../README.md."""
