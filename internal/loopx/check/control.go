package check

import (
	"context"
	"errors"
	"regexp"
	"slices"
)

// Duplicator makes a control: a duplicate, at another path, of the copy with the given index. A text that LoopX
// answers differently for a copy and its control depends on the path, and says nothing about the store. remove
// deletes the control.
type Duplicator func(ctx context.Context, index int) (control Driver, remove func(), err error)

// controlAnswer is LoopX's answer on a control, or the reason why there is none.
type controlAnswer struct {
	answer
	err error
}

// askControls asks a control of each reference copy that has a difference which the path could explain. A control
// serves only one question, because some questions append to the Goal's logs.
func askControls(ctx context.Context, q Question, pairs []Pair, found []Comparison, duplicate Duplicator) map[int]controlAnswer {
	controls := map[int]controlAnswer{}
	for i, p := range pairs {
		_, isAsked := controls[p.Want]
		if !isAsked && slices.ContainsFunc(found[i].Differences, func(d Difference) bool { return d.mayDependOnPath }) {
			controls[p.Want] = askControl(ctx, q, p.Want, duplicate)
		}
	}
	return controls
}

func askControl(ctx context.Context, q Question, index int, duplicate Duplicator) controlAnswer {
	control, remove, err := duplicate(ctx, index)
	if err != nil {
		return controlAnswer{err: err}
	}
	defer remove()
	a, err := control.askQuestion(ctx, q)
	if a.refusal != "" {
		err = errors.New("LoopX answers " + a.refusal)
	}
	return controlAnswer{a, err}
}

// mayDependOnPath reports whether a control may excuse a member: it is a text in both answers, empty in neither, and
// no part of the Todos, leases, totals and decisions.
func (c *comparer) mayDependOnPath(names []string, want, got any) bool {
	if !areTexts(want, got) || want == "" || got == "" {
		return false
	}
	return !totalPaths[c.reader].covers(names, false) && !decisionPaths[c.reader].covers(names, false)
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// dropPathDependentTexts drops the differences in texts that also differ between the reference and its control.
func (c *Comparison) dropPathDependentTexts(reader Reader, reference answer, control controlAnswer) {
	if control.err != nil {
		c.ControlError = control.err
		return
	}
	dependsOnPath := map[string]bool{}
	for _, d := range compareAnswers(reader, BetweenStores, reference, control.answer).Differences {
		dependsOnPath[d.Field] = d.mayDependOnPath
	}
	var kept []Difference
	for _, d := range c.Differences {
		if d.mayDependOnPath && dependsOnPath[d.Field] {
			c.noteException(listIndex.ReplaceAllString(d.Field, "[]") + exceptPathSuffix)
		} else {
			kept = append(kept, d)
		}
	}
	c.Differences = kept
}
