"""What a board says about itself: its name, its tagline and its rules."""
