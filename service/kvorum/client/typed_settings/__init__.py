"""How a key becomes a field of an application's settings type.

A key's name selects a field, in any case or by an alias, and ``/`` or ``__`` leads into a nested
one (``matching``). Its value has a few readings, such as a number and the text of that number
(``readings``). The field gets the first reading that its library accepts: pydantic within a model
(``models``), and otherwise msgspec or an attrs converter (``construction``). If the application's
own code rejects a value, no other reading gets it through. A value without an accepted reading is a
``TypeMismatch``, which names the key and never shows the value (``wording``).

The entry points are ``fields`` for a prefix, and ``single_values`` for one key. After a change,
``tables`` supplies the unchanged entries of mappings. Nothing here watches keys; that belongs in
``mirrors``.
"""
