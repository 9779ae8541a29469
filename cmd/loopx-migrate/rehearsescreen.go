package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/wording"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/view"
)

// rehearsalSummary is a rehearsal on one screen, however many arms, checks and holds it has.
func rehearsalSummary(r *evidence.Rehearsal) screen.Table {
	var t screen.Table
	add := func(label, text string) { t.Rows = append(t.Rows, screen.Pairs("", label, text).Rows...) }
	if r.First != nil {
		add("Difference", strings.TrimPrefix(r.OddArm+": "+r.First.Code+" "+view.Difference(*r.First), ": "))
	}
	var passed, byLoopX int
	var failed []string
	for _, v := range r.Verdicts {
		switch {
		case v.Outcome == parity.Differs || v.Outcome == parity.Failed:
			failed = append(failed, v.Check)
		case v.Outcome == parity.NotCompared:
		case v.By == "loopx":
			byLoopX++
			fallthrough
		default:
			passed++
		}
	}
	add("Failed", few(failed))
	for _, arm := range r.Arms {
		add(wording.Store(arm.Kind), armSummary(r, arm))
	}
	checks := fmt.Sprintf("%d passed, none of them by LoopX", passed)
	if byLoopX > 0 {
		checks = fmt.Sprintf("%d passed, %d of them by LoopX", passed, byLoopX)
	}
	add("Checks", checks)
	var holds, unchecked []string
	for _, n := range r.NotChecked {
		if hold, is := strings.CutPrefix(n.What, "hold "); is {
			code, _, _ := strings.Cut(hold, ":")
			holds = append(holds, code)
		} else if !strings.HasPrefix(n.What, "planted difference") {
			unchecked = append(unchecked, n.What)
		}
	}
	if len(holds) > 0 {
		add("Holds", few(holds)+": accepted for the copies only")
	}
	add("Not checked", few(unchecked))
	return t
}

func armSummary(r *evidence.Rehearsal, arm evidence.RehearsedArm) string {
	var parts []string
	if arm.Kind == r.Plan.SourceKind && !slices.Contains(r.Plan.Targets, arm.Kind) {
		parts = append(parts, "not migrated, for comparison")
	} else if arm.Kind != authority.KindLegacy {
		parts = append(parts, screen.Count(arm.Transactions, "commit"))
	}
	for _, s := range r.Stalls {
		if s.Arm == arm.Name && s.Phase != "rollback" {
			parts = append(parts, "downtime "+screen.Duration(time.Duration(s.DurationMillis)*time.Millisecond))
		}
	}
	for _, back := range r.WayBack {
		if back.Arm == arm.Name {
			parts = append(parts, map[bool]string{true: "rollback verified", false: "rollback FAILED"}[back.Proved])
		}
	}
	return strings.Join(parts, ", ")
}

// few lists the first distinct items, and says if there are more.
func few(items []string) string {
	const most = 5
	var distinct []string
	for _, item := range items {
		if len(distinct) <= most && !slices.Contains(distinct, item) {
			distinct = append(distinct, item)
		}
	}
	if len(distinct) > most {
		distinct[most] = "and more (--details)"
	}
	return strings.Join(distinct, "; ")
}
