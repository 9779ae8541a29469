"""Runs LoopX's command line again and again in one process, which spares Python's start.

Each line of input is a JSON list of arguments; each line of output has the exit status and the answer.
"""
import contextlib
import io
import json
import sys
from importlib.metadata import entry_points

(script,) = entry_points(group="console_scripts", name="loopx")
main = script.load()
for line in sys.stdin:
    sys.argv = json.loads(line)
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        try:
            status = main()
        except SystemExit as end:
            status = end.code
    print(json.dumps({"exit": status or 0, "text": printed.getvalue()}), flush=True)
