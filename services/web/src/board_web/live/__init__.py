"""What changes while pages are open: updates of articles and brokers, sent to every browser that shows them."""
