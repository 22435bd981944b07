"""The views of the main pages, one function for each. They call the other services concurrently where they can."""
