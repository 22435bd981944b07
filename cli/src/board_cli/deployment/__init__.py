"""What one board consists of and where it is: processes, ports, addresses, and the files of its data directory."""
