package ladder

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Result is the outcome of one claim, as the report shows it.
type Result struct {
	ID     string `json:"id"`
	Claim  string `json:"claim"`
	Source string `json:"source"`
	State  string `json:"state"`
	Why    string `json:"why,omitempty"`
	Script string `json:"script_sha256"`
	Millis int64  `json:"milliseconds"`
	// TestedBy is the command of the source tree that tests a claim which no ladder can. Its State is Unverified.
	TestedBy string `json:"tested_by,omitempty"`
}

// Select returns the claims whose ids begin with one of the prefixes, or all claims if there are no prefixes. If a
// prefix matches no id, Select returns only that prefix, as unknown.
func Select(prefixes []string) (selected []Claim, unknown string, err error) {
	all, err := Claims()
	if err != nil || len(prefixes) == 0 {
		return all, "", err
	}
	for _, prefix := range prefixes {
		if !slices.ContainsFunc(all, func(c Claim) bool { return strings.HasPrefix(c.ID, prefix) }) {
			return nil, prefix, nil
		}
	}
	for _, c := range all {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(c.ID, prefix) }) {
			selected = append(selected, c)
		}
	}
	return selected, "", nil
}

// Climb tests the claims concurrently, except for the last one, which runs afterwards because it checks the output
// of the others. It calls tried with the number of claims finished so far.
func (l *Ladder) Climb(ctx context.Context, claims []Claim, tried func(done int)) []Result {
	all := make([]Result, len(claims))
	var done atomic.Int32
	tried(0)
	try := func(i int) {
		c := claims[i]
		s := l.Try(ctx, c)
		all[i] = Result{ID: c.ID, Claim: c.Text, Source: c.Source, State: s.State, Why: s.Why, Script: c.Digest.String(), Millis: s.Took.Milliseconds()}
		all[i].TestedBy = s.testedBy
		tried(int(done.Add(1)))
	}
	var trying sync.WaitGroup
	free := make(chan struct{}, runtime.NumCPU())
	for i := range len(claims) - 1 {
		free <- struct{}{}
		trying.Go(func() {
			defer func() { <-free }()
			try(i)
		})
	}
	trying.Wait()
	try(len(claims) - 1)
	return all
}
