"""Arguments and help texts of all commands. Nothing here imports the code that runs them."""
