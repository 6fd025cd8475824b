"""Each change happens once, wherever its node dies."""
