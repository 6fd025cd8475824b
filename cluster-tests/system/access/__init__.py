"""Rules of access, and the budgets that keep one client from taking a node."""
