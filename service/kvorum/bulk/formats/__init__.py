"""The file formats of imports and exports.

- ``source``: the input of an import, with its encoding, format and conversions.
- ``entries``: what the readers return, and the keys that no file may carry.
- ``json_files``, ``env_files``, ``ini_files``, ``settings_files``, and ``yaml_files`` with
  ``yaml_tabs``: the readers.
- ``writers`` with ``yaml_export``: the formats of exports.
- ``spool``: a temporary file for values that may exceed the memory.

The lines of JSON Lines are independent, so a bad one does not stop the others. Every other input is
one document, which is read whole, and rejected whole. No message quotes a value or a line.
"""
