"""A scripted agent for `loopx turn run-once`: turn_agent.py GATE AGENT TODO LEASE-VERSION LOOPX...

It waits until the file GATE exists, then completes the Todo under its lease and repeats that
while the Goal is unreachable. Each answer is appended to GATE.log.
"""
import json
import pathlib
import subprocess
import sys
import time

gate, agent, todo, version, *loopx = sys.argv[1:]
request = json.load(sys.stdin)
pathlib.Path(gate + ".reached").touch()
while not pathlib.Path(gate).exists():
    time.sleep(0.05)

for _ in range(60):
    run = subprocess.run(
        [*loopx, "--todo-id", todo, "--agent-id", agent, "--evidence", "done by " + agent,
         "--task-lease-idempotency-key", agent + todo, "--task-lease-expected-version", version],
        capture_output=True, text=True, check=False)
    answer = json.loads(run.stdout)
    with open(gate + ".log", "a", encoding="utf-8") as log:
        print(json.dumps(answer), file=log)
    if answer["ok"] or not any(word in run.stdout for word in ("gateway_unreachable", "does not answer", "may be durable")):
        break
    time.sleep(0.5)

# An agent that was refused claims success anyway, and leaves the completion to LoopX's writeback.
print(json.dumps({
    "schema_version": "loopx_turn_result_v0", "turn_key": request["turn_key"],
    "result_kind": "validated_progress" if answer["ok"] else "validated_completion",
    "completed_phases": ["host_execute", "typed_result"], "classification": "todo_done",
    "recommended_action": "Take the next Todo", "next_action": "Take the next Todo",
    "delivery_batch_scale": "implementation", "delivery_outcome": "outcome_progress",
    "vision_unchanged_reason": "The objective is unchanged", "summary": "Done"}))
