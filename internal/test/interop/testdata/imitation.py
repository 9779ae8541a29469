"""Makes a private copy of LoopX 2.1.1 behave as 2.4.1 does, as far as that is known from its source.

imitation_test.go installs this file as loopx.imitation, and routes LoopX's functions through it.
"""
import atexit
import json
import os
import shutil
import subprocess
import sys
import tempfile
import types
from pathlib import Path

POINTER = "<!-- loopx:todo-archive-pointer authority=sqlite_v0 "
SHOWN_DONE, TEXT_LIMIT = 5, 160


def hidden_todos(records, order):
    """The ids of the archived Todos, and those of the done Todos that are not shown."""
    archived = {r["todo_id"] for r in records if r["archive_state"] == "archive"}
    awaited = {str(r.get("resume_when")).removeprefix("todo_done:") for r in records if r["status"] != "done"}
    old = set()
    for role in ("user", "agent"):
        done = [r["todo_id"] for r in sorted(records, key=order) if r["role"] == role and r["status"] == "done" and r["todo_id"] not in archived]
        old.update(done[:-SHOWN_DONE])
    return archived, old - awaited


def shorten(record):
    """A record as it is shown, and the names of the fields that it has lost."""
    lost = [key for key in ("note", "evidence", "reason", "required_write_scopes") if len(str(record.get(key))) > TEXT_LIMIT]
    short = {key: value for key, value in record.items() if key not in lost}
    if len(record["text"]) > TEXT_LIMIT:
        short["text"] = record["text"][:TEXT_LIMIT - 3].rstrip() + "..."
        short.pop("title", None)
        lost.append("text")
    return short, lost


def shorten_state_file(module):
    render, render_section, parse = module.render_canonical_todo_sections, module._render_section, module.TodoProjectionDocument.parse
    pointers = {}  # by role, during one rendering

    def section_with_pointers(*, role, newline, **rest):
        text, digest = render_section(role=role, newline=newline, **rest)
        lines = text.split(newline)
        lines[3:3] = pointers.get(role, [])
        return newline.join(lines), digest

    def with_archive_section(markdown):
        document = parse(markdown)
        if "archive" in document.spans or not document.regions:
            return markdown
        section, _ = render_section(role="archive", records=[], provider_revision="none", private_validation={},
                                    newline="\r\n" if "\r\n" in markdown else "\n")
        end = document.regions[-1].end
        return "".join(document.lines[:end]).removesuffix("\n") + "\n" + section + "".join(document.lines[end:])

    def render_shortened(markdown, records, *, provider_revision, **rest):
        pointers.clear()
        if not provider_revision.startswith("sqlite:"):
            return render(markdown, records, provider_revision=provider_revision, **rest)
        archived, old = hidden_todos(records, module._record_sort_key)
        shown = [shorten(r) for r in records if r["todo_id"] not in archived and r["todo_id"] not in old]
        for r, lost in shown:
            if lost:
                pointers.setdefault(r["role"], []).append(
                    f'{POINTER}scope=active_todo role={r["role"]} todo_id={r["todo_id"]} omitted_fields={",".join(lost)} query="loopx todo list" -->')
        if archived or old:
            pointers["archive"] = [f'{POINTER}archived_count={len(archived)} active_done_omitted={len(old)} query="loopx todo list --include-archived" -->']
            markdown = with_archive_section(markdown)
        return render(markdown, [r for r, _ in shown], provider_revision=provider_revision, **rest)

    module._render_section, module.render_canonical_todo_sections = section_with_pointers, render_shortened


def refuse_markdown(module):
    read = module.read_canonical_todos_if_promoted

    def read_or_refuse(**named):
        from loopx.control_plane.coordination.local_authority import LocalCoordinationAuthorityUnavailable

        found = read(**named)
        if found is None:
            raise LocalCoordinationAuthorityUnavailable("Canonical authority is required; back up and migrate this Goal before retrying",
                                                        code="canonical_authority_required", payload={})
        return found

    module.read_canonical_todos_if_promoted = read_or_refuse


def refuse_pause_values(module):
    load = module.load_registry

    def load_or_refuse(*args, **named):
        registry = load(*args, **named)
        for goal in registry.get("goals") or []:
            if isinstance(goal, dict) and (goal.get("status") in ("paused", "stopped") or "activation_state" in goal):
                raise module.ProjectRegistryError("a Goal has a retired pause value; run loopx authority-archive upgrade --all-known --execute")
        return registry

    module.load_registry = load_or_refuse


def keep_registry_preimages(module):
    write = module._atomic_write_bytes

    def save_and_write(path, *args, **named):
        if path.exists():
            folder = path.parent / "backups" / "registry-preimages"
            folder.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, folder / (path.name + ".previous"))
        write(path, *args, **named)

    module._atomic_write_bytes = save_and_write


def send_part_of_decision(module):
    attach, request = module.attach_work_context, module.effect_runtime_result

    def reduced_request(method, params, **named):
        if method == "work_item.context.plan":
            whole = params["packet"]
            packet = {key: whole.get(key) for key in ("selected_todo", "effective_action", "task_orchestration_contract")}
            required = (whole["interaction_contract"].get("cli_channel") or {}).get("selection_required")
            params = {"packet": dict(packet, interaction_contract={"cli_channel": {"selection_required": required}})}
        return request(method, params, **named)

    def attach_and_keep_copy(payload, *, runtime_root, **named):
        attach(payload, runtime_root=runtime_root, **named)
        folder = runtime_root / "context-delivery"
        folder.mkdir(exist_ok=True)
        (folder / "decision.json").write_text(json.dumps({"goal_id": payload.get("goal_id")}))

    module.attach_work_context, module.effect_runtime_result = attach_and_keep_copy, reduced_request


def isolate_unavailable_goals(module):
    context = module._active_state_goal_context

    def context_or_blocked(*args):
        from loopx.control_plane.coordination.local_authority import LocalCoordinationAuthorityUnavailable

        try:
            return context(*args)
        except LocalCoordinationAuthorityUnavailable as error:
            if any(word.startswith("--goal-id") for word in sys.argv):
                raise
            blocked = module.RetiredTodoEventSourceError(str(error))
            blocked.reason_code = error.code
            raise blocked from error

    module._active_state_goal_context = context_or_blocked


def refer_to_listed_todos(module):
    print_payload = module.print_payload

    def with_references(value, todos):
        if isinstance(value, list):
            return [{"$ref": f"#/todos/{todos.index(item)}"} if item in todos else with_references(item, todos) for item in value]
        if isinstance(value, dict):
            return {key: with_references(item, todos) for key, item in value.items()}
        return value

    def print_with_references(payload, form, renderer):
        if form == "json" and "list" in sys.argv and isinstance(payload.get("todos"), list):
            payload = {key: value if key == "todos" else with_references(value, payload["todos"]) for key, value in payload.items()}
        print_payload(payload, form, renderer)

    module.print_payload = print_with_references


def deliver_turn_by_reference(module):
    print_payload = module.print_payload

    def print_reference(payload, form, renderer):
        is_decision = form == "json" and "should-run" in sys.argv and "should_run" in payload
        if is_decision and os.environ.get("LOOPX_CONTEXT_DELIVERY") != "off":
            size = len(json.dumps(payload))
            payload = {"ok": payload["ok"], "schema_version": "context_capture_navigation_v1", "total_bytes": size}
        print_payload(payload, form, renderer)

    module.print_payload = print_reference


def offer_stdio_transport(module):
    """Each command has a Node.js child of its own, with another entry file. It is still reached over TCP."""
    if os.environ.get("LOOPX_EFFECT_RUNTIME_TRANSPORT") != "stdio":
        return
    folder, start = tempfile.mkdtemp(), module._start_runtime
    atexit.register(shutil.rmtree, folder, ignore_errors=True)

    def start_child(args, **named):
        child = subprocess.Popen([word.replace("effect_runtime_server.ts", "effect_runtime_stdio.ts") for word in args], **named)
        atexit.register(child.kill)
        return child

    # The copy of the function has its own globals, as one in another module would.
    own_subprocess = types.SimpleNamespace(**dict(vars(subprocess), Popen=start_child))
    module._start_runtime = types.FunctionType(start.__code__, dict(vars(module), subprocess=own_subprocess))
    module._runtime_dir = lambda: Path(folder)
