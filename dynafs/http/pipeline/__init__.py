"""What every request passes, from either parser and for every API: admission, errors, and its record.

`request` has the type that both parsers produce, and `exchange` runs it. A handler that returns a `ready` response lets
either path send it.
"""
