"""Makes a private copy of LoopX 2.1.1 behave as 2.4.1 does, as far as this program's tests need it.

imitation_test.go installs this file as loopx.imitation, and routes LoopX's functions through it.
"""
import contextlib
import functools
import json
import os
import subprocess
import sys
import threading
import types

POINTER = "<!-- loopx:todo-archive-pointer authority=sqlite_v0 "
SHOWN_DONE, TEXT_LIMIT, NOTE_LIMIT, SCOPES_LIMIT = 5, 160, 512, 120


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
    lost = [key for key in ("note", "evidence", "reason", "completion_result") if record.get(key)]
    if "note" in lost and record["status"] != "done" and len(record["note"]) <= NOTE_LIMIT:
        lost.remove("note")
    if sum(map(len, record.get("required_write_scopes") or [])) > SCOPES_LIMIT:
        lost.append("required_write_scopes")
    short = {key: value for key, value in record.items() if key not in lost}
    if len(record["text"]) > TEXT_LIMIT:
        short["text"] = record["text"][:TEXT_LIMIT - 3].rstrip() + "..."
        short.pop("title", None)
        lost.insert(0, "text")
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


class EffectRuntimeStdio:
    """A Node.js child that answers each line on its standard input, and ends when that closes."""

    def __init__(self, argv, env):
        self.child = subprocess.Popen(argv, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def exchange(self, frame):
        self.child.stdin.write(frame)
        self.child.stdin.flush()
        return self.child.stdout.readline()


def offer_stdio_transport(module):
    """Each command has a Node.js child of its own, without a locator or a port."""
    module.EffectRuntimeStdio = EffectRuntimeStdio
    if os.environ.get("LOOPX_EFFECT_RUNTIME_TRANSPORT") != "stdio":
        return
    one_request = threading.Lock()

    @functools.cache
    def start_child():
        entry = str(module._control_plane_root() / "effect_runtime_stdio.ts")
        argv = [module._node_executable(), "--no-warnings", "--experimental-strip-types", entry, module._runtime_fingerprint()]
        return module.EffectRuntimeStdio(argv, dict(os.environ))

    class Connection(contextlib.nullcontext):
        """Stands in for the socket, so that 2.1.1 still encodes requests and decodes answers."""

        def __init__(self, address, timeout):
            super().__init__()

        def settimeout(self, timeout):
            pass

        def sendall(self, frame):
            with one_request:
                self.answer = start_child().exchange(frame)

        def recv(self, size):
            return self.answer

    module.socket = types.SimpleNamespace(**dict(vars(module.socket), create_connection=Connection))
    module._read_info = lambda path, fingerprint: {"token": "", "host": "", "port": 0}
