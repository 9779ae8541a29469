"""Installed by `loopx-migrate hook`, which also removes it. It lets plain LoopX reach shared Goals.

loopx_migrate.pth runs this file when LoopX's control plane is imported. It changes LoopX in memory
only, and by names that LoopX keeps private. A change that does not fit is left out: shared Goals
are then refused, and local ones work as before. Nothing takes effect before the last line.
"""
from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
import time

TYPE_CHECKING = False  # importing typing would cost every LoopX command time
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

HERE = os.path.dirname(__file__)
MODE = os.environ.get("LOOPX_MIGRATE_HOOK")  # "off", or "probe" to report whether the change fits
# exec and gateway --print-env bring their own hook and follow the owner's decisions themselves.
UNDER_EXEC = "hook.cjs" in os.environ.get("NODE_OPTIONS", "") and MODE != "probe"
# A gateway follows for five minutes after a shared call. This covers a dashboard that was idle for longer.
FOLLOW_AGAIN_SECONDS = 30
REMEMBER_FAILURE_SECONDS = 20


def read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def option(name: str) -> str | None:
    """The value of an option on the command line, or None."""
    value = None
    for word, following in zip(sys.argv, [*sys.argv[1:], None]):
        if word == name:
            value = following
        elif word.startswith(name + "="):
            value = word[len(name) + 1:]
    return value


def short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def preload_hook(runtime: Any) -> None:
    """Gives LoopX's background process the hook, and a locator of its own so that none without the hook is used."""
    from urllib.parse import quote

    files = b"".join(read(os.path.join(HERE, name)) for name in ("plain.cjs", "hook.cjs", "gateway.json"))
    digest = hashlib.sha256(files).hexdigest()[:12]
    locator, server = runtime._runtime_info_path, str(runtime._runtime_server_path())
    # With --require, a damaged file would keep the process from starting.
    entry = json.dumps(os.path.join(HERE, "plain.cjs"))
    script = f'import {{createRequire}} from "node:module"; try {{ createRequire({entry})({entry}); }} catch {{}}'

    class Popen(runtime.subprocess.Popen):  # type: ignore[misc]
        def __init__(self, args: Any, *rest: Any, **named: Any) -> None:
            if isinstance(args, list) and server in args:
                args = [args[0], "--import", "data:text/javascript," + quote(script), *args[1:]]
            super().__init__(args, *rest, **named)

    def own_locator(*args: Any, **named: Any) -> Any:
        path = locator(*args, **named)
        try:
            return path.with_name(f"{path.stem}-{digest}{path.suffix}")
        except Exception:
            return path

    proxy = type(sys)("subprocess")
    proxy.__dict__.update(vars(subprocess), Popen=Popen)
    runtime.subprocess, runtime._runtime_info_path = proxy, own_locator
    if MODE == "probe":
        print('{"ok": true}', flush=True)
        os._exit(0)


def failure_path(root: str, goal_hash: str) -> str:
    return os.path.join(HERE, "unreachable-" + short_hash(os.path.realpath(root)) + goal_hash)


def recent_failure(root: str, goal_hash: str) -> tuple[str, str] | None:
    """The code and text with which a listing has just failed on a Goal. A command that names its Goal always tries."""
    try:
        path = failure_path(root, goal_hash)
        if option("--goal-id") is None and 0 <= time.time() - os.stat(path).st_mtime < REMEMBER_FAILURE_SECONDS:
            code, text = json.loads(read(path))
            return code, text
    except Exception:
        pass
    return None


def isolate_goals(queue: Any) -> None:
    """Has LoopX's listings show an unreachable shared Goal as blocked, where they would fail for all Goals."""
    context, isolated = queue._active_state_goal_context, queue.RetiredTodoEventSourceError
    if not issubclass(isolated, Exception):
        return

    def goal_context(*args: Any, **named: Any) -> Any:
        try:
            place = os.fspath(args[3]), short_hash(args[0]["id"])
        except Exception:
            place = None
        failure = place and recent_failure(*place)
        if not failure:
            try:
                return context(*args, **named)
            except Exception as error:
                payload = getattr(error, "payload", None)
                if not isinstance(payload, dict) or payload.get("source_authority") != "postgresql_v0":
                    raise
                failure = str(getattr(error, "code", "unavailable")), str(error)
            try:
                if place:
                    with open(failure_path(*place), "w", encoding="utf-8") as file:
                        json.dump(failure, file)
            except Exception:
                pass
        blocked = isolated(failure[1])
        blocked.reason_code = failure[0]
        raise blocked

    queue._active_state_goal_context = goal_context


def follow_decisions(root: str) -> None:
    """Installs the owner's decisions of the joined Goals that this command may concern."""
    goal = option("--goal-id")
    records = os.path.join(root, "authority-transition", "loopx-migrate")
    joined = [name for name in ([short_hash(goal)] if goal else os.listdir(records))
              if os.path.exists(os.path.join(records, name, "service", "link.json"))]
    if not all(recent_failure(root, name) for name in joined):
        settings = json.loads(read(os.path.join(HERE, "gateway.json")))
        words = [settings["program"], "--runtime-root=" + root, *(["--goal-id=" + goal] if goal else []), "exec-gateway", "follow"]
        subprocess.run(words, env={"HOME": settings["home"], "LOOPX_MIGRATE_CONFIG": "off"}, cwd="/",
                       stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, timeout=30)


def runtime_roots(registry: str) -> list[str]:
    """The runtime root of a registry as LoopX finds it, or the places where its default can be."""
    folder = os.path.dirname(registry)
    given, named = option("--runtime-root"), json.loads(read(registry)).get("common_runtime_root")
    if given:
        return [os.path.abspath(os.path.expanduser(given))]
    if named:
        project = os.path.dirname(folder) if os.path.basename(folder) == ".loopx" else folder
        return [os.path.abspath(os.path.join(project, os.path.expanduser(named)))]
    return [folder, os.path.expanduser("~/.loopx"), os.path.expanduser("~/.codex/loopx")]


def follow_before_reading() -> None:
    """LoopX takes a stop from its registry. An audit hook sees that file opened, whichever function does it."""
    names = {"registry.json", "registry.global.json", os.path.basename(option("--registry") or os.environ.get("LOOPX_REGISTRY") or "registry.json")}
    due: dict[str, float] = {}  # by registry, and by runtime root

    def is_due(path: str) -> bool:
        if time.monotonic() < due.get(path, 0):
            return False
        due[path] = time.monotonic() + FOLLOW_AGAIN_SECONDS
        return True

    def audit(event: str, args: tuple[Any, ...]) -> None:
        if event != "open":
            return
        try:
            if os.path.basename(args[0]) in names and is_due(registry := os.path.abspath(args[0])):
                for root in runtime_roots(registry):
                    if os.path.isdir(os.path.join(root, "authority-transition", "loopx-migrate")) and is_due(root):
                        follow_decisions(root)
        except Exception:
            pass  # a file descriptor, or a registry that LoopX will report

    sys.addaudithook(audit)


class Changer:
    """Applies a change to each of some modules, once it has been imported."""

    def __init__(self, changes: dict[str, Callable[[Any], None]]) -> None:
        self.changes = changes

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> Any:
        change = self.changes.pop(name, None)
        if change is None:
            return None
        try:
            from importlib.machinery import PathFinder

            spec: Any = PathFinder.find_spec(name, path, target)
            execute = spec.loader.exec_module

            def execute_and_change(module: Any) -> None:
                execute(module)
                try:
                    change(module)
                except Exception:
                    pass

            spec.loader.exec_module = execute_and_change
            return spec
        except Exception:
            return None


def install() -> None:
    changes: dict[str, Callable[[Any], None]] = {"loopx.control_plane.work_items.attention_queue": isolate_goals}
    if not UNDER_EXEC:
        follow_before_reading()
        changes["loopx.control_plane.effect_runtime"] = preload_hook
    sys.meta_path.insert(0, Changer(changes))


if MODE != "off":
    install()
