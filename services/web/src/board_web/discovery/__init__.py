"""What programs read to find posts: feeds, the sitemap and robots.txt. All of it is what guests may read."""
