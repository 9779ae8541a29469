package commandcheck

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// The commands in this file run only on the probes' copy.

// with adds flags that do not change a command's effect.
func (c command) with(flags ...string) command {
	c.args = slices.Concat(c.args, flags)
	return c
}

// addsOnce is the first release whose todo add is known to take an operation id.
const addsOnce = "1.2.4"

func (p *Prober) addOnce(operation string) command {
	add := p.add("[P2] "+p.Samples.title("added"), p.Samples.class)
	if p.Release.IsBetween(addsOnce, "") {
		return add.with("--operation-id", operation)
	}
	return add
}

func (p *Prober) claimWithLease(id string, scopes []string) command {
	return command{
		args: p.claim(id).with(keyFlag, acquiredKey).args,
		effect: func(seen observation) effect {
			lease := merge(anyActiveLease(id), fields{"idempotency_key": acquiredKey, "write_scopes": scopes})
			hasScopes := len(canonical.Texts(seen.after.Leases.Of(id)["write_scopes"])) > 0
			mayLackScopes := p.Release.IsBetween(loopx.ScopesConflictUntil, "") || p.Release.IsAfterNewest()
			if !hasScopes && mayLackScopes { // they serve only the policy on overlaps, which has its own forms
				lease["write_scopes"] = anyValue{}
			}
			return effect{
				todos:  map[string]fields{id: merge(touched(seen), fields{"claimed_by": check.Agent})},
				leases: map[string]fields{id: lease},
			}
		},
	}
}

func (p *Prober) reassign(id string) command {
	return command{
		args: p.todoArgs("update", id, "--claimed-by", editor),
		effect: func(seen observation) effect {
			return effect{todos: map[string]fields{id: merge(touched(seen), fields{"claimed_by": editor})}}
		},
	}
}

func (p *Prober) blockAndRelease(id string) command {
	block := p.block(id)
	return command{
		args: block.args,
		effect: func(seen observation) effect {
			want := block.effect(seen)
			want.leases = map[string]fields{id: released(seen)}
			return want
		},
	}
}

func (p *Prober) completeWithLink(id string) command {
	next := p.Samples.id(neighbour)
	return command{
		args: p.todoArgs("complete", id, "--evidence", string(completionEvidence), "--successor-todo-id", next),
		effect: func(seen observation) effect {
			return p.finishEffect(seen, id, fields{
				"evidence":                completionEvidence,
				"successor_todo_ids":      []string{next},
				"completion_continuation": "successor",
			})
		},
	}
}

// approve completes a user's gate, which must unblock the Todo that waits for it.
func (p *Prober) approve(id string) command {
	waiting := p.Samples.id(neighbour)
	return command{
		args: p.todoArgs("complete", id, "--role", "user", "--decision-outcome", "approve"),
		effect: func(seen observation) effect {
			want := p.finishEffect(seen, id, fields{"decision_outcome": "approve", "completion_continuation": anyValue{}})
			want.todos[waiting] = merge(touched(seen), fields{"status": "open", "reason": anyValue{}})
			if seen.after.Leases.Text(id) != nil { // LoopX may take and release a gate's lease in the same commit
				want.leases = map[string]fields{id: merge(anyActiveLease(id), fields{"status": "released"})}
			}
			return want
		},
	}
}
