"""The service $name, which counts the words of each article."""
