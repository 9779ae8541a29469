"""Installed by `loopx-migrate hook`, which also removes it. It lets plain LoopX reach shared Goals.

loopx_migrate.pth runs this file when LoopX's control plane is imported. It changes LoopX in memory
only, and by names that LoopX keeps private. A change that does not fit is left out: shared Goals
are then refused, and local ones work as before. Nothing takes effect before the last line.
"""
from __future__ import annotations

import hashlib
import json
import os
import re
import subprocess
import sys
import time

TYPE_CHECKING = False  # importing typing would cost every LoopX command time
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

HERE = os.path.dirname(__file__)
MODE = os.environ.get("LOOPX_MIGRATE_HOOK")  # "off", or "probe" to report whether the change fits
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


def admits_user(path: str) -> bool:
    """Whether a gateway at a socket takes this user's calls. One that is too busy to greet does."""
    import socket

    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(1)
            connection.connect(path)
            greeting = connection.recv(4096)
            return bool(greeting) and b"gateway_user_not_admitted" not in greeting
    except (socket.timeout, BlockingIOError):
        return True
    except OSError:
        return False


def gateway_serves(hook: str) -> bool:
    """Whether the hook of exec or gateway --print-env finds a gateway. Serves in package gateway decides alike."""
    try:
        configured = json.loads(read(os.path.join(os.path.dirname(hook), "gateway.json"))).get("address")
    except (OSError, ValueError):
        configured = None
    for address in filter(None, (configured, os.environ.get("LOOPX_MIGRATE_GATEWAY"))):
        sockets = [os.path.join(address, name) for name in os.listdir(address) if name.endswith(".sock")] if os.path.isdir(address) else [address]
        if any(map(admits_user, sockets)):
            return os.path.exists(hook)
    return False


def drop_ended_exec() -> bool:
    """Removes the hook of each exec that has ended from the environment. Returns whether that of a running one is left."""
    options = os.environ.get("NODE_OPTIONS", "")
    if "hook.cjs" not in options:
        return False
    for found in re.finditer(r'--require="((?:[^"\\]|\\.)*hook\.cjs)"', options):
        if MODE != "probe" and gateway_serves(re.sub(r"\\(.)", r"\1", found[1])):
            return True
        os.environ["NODE_OPTIONS"] = os.environ["NODE_OPTIONS"].replace(found[0], "").strip()
    return False


def preload_hook(runtime: Any) -> None:
    """Gives LoopX's Node.js process the hook, with either transport.

    A background process also gets a locator of its own, so that none without the hook is used.
    """
    from urllib.parse import quote

    files = b"".join(read(os.path.join(HERE, name)) for name in ("plain.cjs", "hook.cjs", "gateway.json"))
    digest = hashlib.sha256(files).hexdigest()[:12]
    locator, server = runtime._runtime_info_path, str(runtime._runtime_server_path())
    # With --require, a damaged file would keep the process from starting.
    entry = json.dumps(os.path.join(HERE, "plain.cjs"))
    script = f'import {{createRequire}} from "node:module"; try {{ createRequire({entry})({entry}); }} catch {{}}'

    def with_hook(args: Any) -> list[str]:
        return [args[0], "--import", "data:text/javascript," + quote(script), *args[1:]]

    class Popen(runtime.subprocess.Popen):  # type: ignore[misc]
        def __init__(self, args: Any, *rest: Any, **named: Any) -> None:
            if isinstance(args, list) and server in args:
                args = with_hook(args)
            super().__init__(args, *rest, **named)

    def own_locator(*args: Any, **named: Any) -> Any:
        path = locator(*args, **named)
        try:
            return path.with_name(f"{path.stem}-{digest}{path.suffix}")
        except Exception:
            return path

    if hasattr(runtime, "EffectRuntimeStdio"):  # from LoopX 2.4, a command can have a Node.js child of its own

        class Stdio(runtime.EffectRuntimeStdio):  # type: ignore[misc]
            def __init__(self, *args: Any, **named: Any) -> None:
                if args and isinstance(args[0], (list, tuple)):
                    args = (with_hook(args[0]), *args[1:])
                super().__init__(*args, **named)

        runtime.EffectRuntimeStdio = Stdio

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
    release = tuple(map(int, sys.modules["loopx"].__version__.split(".")[:2]))
    if not issubclass(isolated, Exception) or release > (2, 1):  # later releases isolate a Goal themselves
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


def follow_decisions(root: str, registry: str) -> None:
    """Installs the owner's decisions of the joined Goals that this command may concern. After a failure the hook refuses a turn."""
    named = option("--goal-id")
    goals = [named] if named else [entry["id"] for entry in json.loads(read(registry))["goals"] if "id" in entry]
    joined = [goal for goal in goals if not recent_failure(root, short_hash(goal))
              and os.path.exists(os.path.join(root, "authority-transition", "loopx-migrate", short_hash(goal), "service", "link.json"))]
    if joined:
        settings = json.loads(read(os.path.join(HERE, "gateway.json")))
        followers = [subprocess.Popen([settings["program"], "--runtime-root=" + root, "--goal-id=" + goal, "exec-gateway", "follow"], cwd="/",
                                      env={"HOME": settings["home"], "LOOPX_MIGRATE_CONFIG": "off"}, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
                     for goal in joined]
        for follower in followers:
            follower.wait(30)


def follow_at_exit(root: str, registry: str) -> None:
    """Takes a new agent to the service at once, so that the command that registers it also prints a refusal."""
    import atexit
    from contextlib import suppress

    def follow() -> None:
        with suppress(Exception):  # the next command follows too
            follow_decisions(root, registry)

    atexit.register(follow)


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
                if registry != next(iter(due)) and not option("--goal-id"):
                    return  # LoopX only checks the health of the other registries
                for root in runtime_roots(registry):
                    if os.path.isdir(os.path.join(root, "authority-transition", "loopx-migrate")) and is_due(root):
                        follow_decisions(root, registry)
                        if "register-agent" in sys.argv:
                            follow_at_exit(root, registry)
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
    if not drop_ended_exec():  # a running exec brings its own hook, and follows the owner's decisions itself
        follow_before_reading()
        changes["loopx.control_plane.effect_runtime"] = preload_hook
    sys.meta_path.insert(0, Changer(changes))


if MODE != "off":
    install()
