"""Print where the installed LoopX finds each Goal of a list of layouts."""

import json
import os
import sys
from argparse import Namespace
from pathlib import Path

from loopx import paths
from loopx.cli_runtime import resolve_cli_registry
from loopx.control_plane.todos.path_resolution import resolve_todo_state_path


def locate(layout):
    os.chdir(layout["Cwd"])
    os.environ.update(HOME=layout["Home"], LOOPX_REGISTRY=layout["Variable"])
    # LoopX computes these two when it is imported.
    paths.DEFAULT_RUNTIME_ROOT = Path.home() / ".loopx"
    paths.LEGACY_RUNTIME_ROOT = Path.home() / ".codex" / "loopx"
    flag = layout["Flag"]
    args = Namespace(command="todo", runtime_root=None, registry=flag or str(paths.default_registry_path()))
    try:
        registry, _ = resolve_cli_registry(args, ["--registry", flag] if flag else [])
        _, state = resolve_todo_state_path(registry_path=registry, goal_id=layout["ID"])
        return {"root": str(paths.effective_runtime_root(registry, None).resolve()), "state": str(state)}
    except (ValueError, OSError, SystemExit) as error:
        return {"error": str(error)}


layouts = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
json.dump({str(i): locate(layout) for i, layout in enumerate(layouts)}, sys.stdout)
