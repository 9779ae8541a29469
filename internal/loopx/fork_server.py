"""Runs LoopX's console script in forks of one Python, which has imported what earlier commands needed.

This process runs no command itself, so commands share imported code and no state. Each request on
descriptor 3 is a JSON object with three descriptors: output, error output and a pipe for the report.
The arguments `-c CODE` run that code in place of the script.
"""
import os
import sys

SCRIPT = sys.argv[1]
if not sys.flags.safe_path:  # before other imports, which would find the project's files first
    sys.path[0] = os.path.dirname(os.path.realpath(SCRIPT))

# ruff: noqa: E402
import atexit
import binascii
import contextlib
import gc
import importlib
import json
import runpy
import signal
import socket
import tempfile
import threading
import traceback

LONGEST_REQUEST = 1 << 20


class ImportRecorder:
    """Notes imports in the order in which they begin; in another order, circular ones can fail."""

    def __init__(self) -> None:
        self.names: list[str] = []

    def find_spec(self, name: str, *_: object, **__: object) -> None:
        self.names.append(name)


def run_script(args: list[str]) -> int:
    sys.argv = [SCRIPT, *args]
    try:
        if args[0] == "-c":
            exec(args[1], {})
        else:
            runpy.run_path(SCRIPT, run_name="__main__")
    except SystemExit as end:
        if end.code is None or isinstance(end.code, int):
            return end.code or 0
        print(end.code, file=sys.stderr)
        return 1
    except BaseException:
        traceback.print_exc()
        return 1
    return 0


def run_command(args: list[str], stdout: int, stderr: int, pipe: int) -> None:
    os.setpgid(0, 0)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    for source, target in ((stdout, 1), (stderr, 2)):
        os.dup2(source, target)
        os.close(source)
    os.set_inheritable(pipe, False)
    with open(pipe, "w", encoding="utf-8") as report:
        print(json.dumps({"pid": os.getpid()}), file=report, flush=True)
        recorder = ImportRecorder()
        sys.meta_path.insert(0, recorder)
        status = run_script(args)
        for thread in threading.enumerate():
            if thread is not threading.current_thread() and not thread.daemon:
                thread.join(1)  # the idle workers of a pool would wait for ever
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
        imports = [name for name in recorder.names if name in sys.modules]
        print(json.dumps({"exit": status, "imports": imports}), file=report)


def replace_environment(variables: bytes) -> None:
    os.environb.clear()
    for variable in variables.split(b"\0"):
        name, _, value = variable.partition(b"=")
        os.environb[name] = value
    tempfile.tempdir = None  # LoopX finds its background process through this cached folder


def import_modules(names: list[str]) -> None:
    gc.disable()  # imports leave hardly any garbage
    for name in names:
        with contextlib.suppress(Exception):  # the command that needs it reports the error
            importlib.import_module(name)
    gc.freeze()
    gc.enable()


def hash_sources() -> None:
    """Fills LoopX's cache of the digest of its sources. Each command still checks that no file has changed."""
    name = "loopx.control_plane.effect_runtime"
    import_modules([name])
    with contextlib.suppress(Exception):  # another release is only slower
        sys.modules[name]._runtime_fingerprint()


def serve(requests: socket.socket) -> None:
    if run_script(["--version"]) != 0:  # the script may say where the package is
        return
    sys.stdout.flush()
    hash_sources()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while True:
        text, descriptors, _, _ = socket.recv_fds(requests, LONGEST_REQUEST, 3)
        if not text:
            return
        request = json.loads(text)
        imports = request["imports"] or []
        if request["args"][0] != "-c":  # such code runs beside the imports
            import_modules(imports)
        if threading.active_count() > 1:  # a fork would lose that thread, and keep its locks
            return
        if os.fork() == 0:
            try:
                requests.close()
                os.chdir(request["folder"])
                if request["env"]:
                    replace_environment(binascii.a2b_base64(request["env"]))
                run_command(request["args"], *descriptors)
            finally:
                os._exit(0)
        for descriptor in descriptors:
            os.close(descriptor)
        import_modules(imports)


serve(socket.socket(fileno=3))
