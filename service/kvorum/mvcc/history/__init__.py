"""The histories of the keys, with their authors and changesets."""
