"""Loaded into `loopx --version` to learn which installation a shim or a wrapper starts."""
import atexit
import os
import sys

HERE = os.path.dirname(__file__)


def report():
    if "loopx" not in sys.modules or sys.orig_argv[-1] != "--version":
        return  # a helper of the launcher
    import json
    import site

    names = ("PATH", "PYTHONHOME", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "LOOPX_RELEASE_ROOT", "LOOPX_NODE_BIN")
    env = {name: os.environ[name] for name in names if name in os.environ}
    paths = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    env["PYTHONPATH"] = os.pathsep.join(os.path.abspath(p) for p in paths if p and p != HERE)
    env["PYTHONUSERBASE"] = site.getuserbase()
    args = [os.path.abspath(a) if os.path.isfile(a) else a for a in sys.orig_argv[1:-1]]
    package = os.path.abspath(sys.modules["loopx"].__path__[0]) if hasattr(sys.modules["loopx"], "__path__") else ""
    with open(os.path.join(HERE, "python.json"), "w", encoding="utf-8") as out:
        json.dump({"command": [sys.executable, *args], "env": env, "package": package}, out)


atexit.register(report)

# This file hides the installation's own sitecustomize, which may be what finds its packages.
sys.path[:] = [p for p in sys.path if p != HERE]
this = sys.modules.pop("sitecustomize")
try:
    import sitecustomize
except ImportError:
    sys.modules["sitecustomize"] = this
