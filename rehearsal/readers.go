package rehearsal

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/parity"
)

// readerCopies are the copies on which LoopX's read commands run, and the pairs of them whose answers must
// agree.
type readerCopies struct {
	copies           []*trial
	withoutStateFile []bool // for each copy, whether its state file was removed
	pairs            []check.Pair
}

// copyForLoopX makes the copies for LoopX that must be at the source's revision. It runs before the
// workload changes the arms.
func (r *run) copyForLoopX(ctx context.Context) error {
	if r.LoopX == nil {
		return nil
	}
	r.reportActivity("loopx_readers", r.healthyArms()...)
	if err := r.makeReaderCopies(ctx, &r.readerCopies); err != nil {
		return err
	}
	return r.makeArchiveCopies(ctx)
}

// startReadCommands runs LoopX's read commands in the background while the arms and LoopX's store code are checked,
// because none of these tasks alone keeps the processors busy.
func (r *run) startReadCommands(ctx context.Context) error {
	r.readers = r.startInBackground(ctx, (*run).compareReadCommands)
	return nil
}

// awaitReadCommands waits for LoopX's read commands and reports their results. If the store code gave a wrong
// answer, it stops them instead, because they would only repeat it.
func (r *run) awaitReadCommands(context.Context) error {
	if !r.runCommands {
		r.readers.stop()
		return nil
	}
	return r.awaitBackgroundStep(r.readers)
}

// compareReadCommands compares the output of LoopX's read commands on the source and on each arm.
func (r *run) compareReadCommands(ctx context.Context) error {
	p := r.readerCopies
	start := r.elapsedMillis()
	for _, t := range p.copies {
		defer t.remove()
	}
	if len(p.pairs) == 0 {
		return nil
	}
	now, err := p.copies[0].loadHead(ctx)
	if err != nil {
		return err
	}
	archived := check.ListArchivedTodos(now.Projection)
	bound, reclassified, err := p.findKnownChanges()
	if err != nil {
		return err
	}
	for i := range p.pairs {
		p.pairs[i].Archived = archived
		p.pairs[i].BoundTodo = bound
		p.pairs[i].Reclassified = reclassified
	}
	questions, left := check.Questions(now.Projection, r.Registration.Agents)
	if len(left) > 0 {
		r.noteUnchecked("LoopX's readers on "+strings.Join(left, " and "),
			"LoopX was asked only about a sample, to save time; the stored records were all compared")
	}
	if err := r.compareReaderAnswers(ctx, p, questions); err != nil {
		return explainLoopXError(ctx, err)
	}
	r.recordPhase("source", "readers", start)
	return nil
}

// makeReaderCopies makes the copies and pairs. Each store is compared with the first store. That is the
// source, unless the source is Markdown files. In that case each store is also compared with a copy of
// itself that lacks the state file. Files with fitted values are compared only with a copy of the first store that
// has those too, so that nothing which LoopX derives from them needs an exception.
func (r *run) makeReaderCopies(ctx context.Context, p *readerCopies) error {
	const asItIs, bareCopy, fittedCopy = "", "-bare", "-fitted"
	prepare := map[string]func(*trial) error{
		bareCopy:   func(t *trial) error { return system.RemoveAll(t.at.registration.StateFile) },
		fittedCopy: func(t *trial) error { return t.fitToMarkdown(ctx) },
	}
	add := func(a *arm, form string) (int, error) {
		t, err := r.newTrial(ctx, a.goalCopy, a.kind, a.name, "readers-"+a.name+form, prepare[form])
		if err == nil {
			p.copies = append(p.copies, t)
			p.withoutStateFile = append(p.withoutStateFile, form == bareCopy)
		}
		return len(p.copies) - 1, err
	}
	pair := func(want, got int, across check.Across) {
		if want >= 0 {
			p.pairs = append(p.pairs, check.Pair{
				Want:               want,
				Got:                got,
				Across:             across,
				MayBeHealedByMove:  r.mayBeHealedByMove,
				HasRepeatedSection: r.hasRepeatedSection,
				WithoutRole:        r.rowsWithoutRole,
			})
		}
	}
	files, first, firstBare := -1, -1, -1
	sourceIsStore := false
	fromFiles := check.FromRendered
	if r.kind == authority.KindLegacy {
		fromFiles = check.FromMarkdown
	}
	for _, a := range putMarkdownFirst(r.healthyArms()) {
		if a.role == copyOnly || !r.loopxCanRead(ctx, a.kind, a.name) {
			continue
		}
		whole, err := add(a, asItIs)
		if err != nil {
			return err
		}
		if a.kind == authority.KindLegacy {
			files = whole
			continue
		}
		if a.beforeWorkload, err = r.newTrial(ctx, a.goalCopy, a.kind, a.name, "writes-"+a.name, nil); err != nil {
			return err
		}
		bare, err := add(a, bareCopy)
		if err != nil {
			return err
		}
		if !r.fit.changesAnswers() {
			pair(files, whole, fromFiles)
		} else if files >= 0 && first < 0 {
			fitted, err := add(a, fittedCopy)
			if err != nil {
				return err
			}
			pair(files, fitted, fromFiles)
		}
		pair(first, whole, check.BetweenStores)
		pair(firstBare, bare, check.BetweenStores)
		if first < 0 {
			first = whole
			firstBare = bare
			sourceIsStore = a.role == control
		}
		if !sourceIsStore {
			pair(whole, bare, check.WithoutStateFile)
		}
	}
	return nil
}

// compareReaderAnswers runs each read command on the copies, and reports one verdict for each reader and
// pair.
func (r *run) compareReaderAnswers(ctx context.Context, p readerCopies, questions []check.Question) error {
	drivers := make([]check.Driver, len(p.copies))
	for i, t := range p.copies {
		drivers[i] = t.Driver
	}
	verdicts := map[check.Reader][]*verdict{}
	for _, reader := range check.Readers {
		for _, pair := range p.pairs {
			name := byLoopX + "_" + string(reader)
			if p.withoutStateFile[pair.Got] {
				name += "_without_state_file"
			}
			arms := slices.Compact([]string{p.copies[pair.Want].arm, p.copies[pair.Got].arm})
			verdicts[reader] = append(verdicts[reader], newVerdict(name, arms...))
		}
	}
	var changes namedChanges
	for n, q := range questions {
		if r.Watch != nil {
			r.Watch(progress.Report{Act: "loopx_readers", Done: uint64(n), Total: uint64(len(questions))})
		}
		asked := p.forQuestion(q)
		if len(asked.pairs) < len(p.pairs) {
			r.noteUncheckedOnce("filtered Todo lists of two stores without their state file",
				"filtered lists were compared only with that file in place; full lists also without it")
		}
		found, err := check.Ask(ctx, q, drivers, asked.pairs, r.controlMaker(p, n))
		if err != nil {
			return err
		}
		for i, c := range found {
			if asked.pairs[i].Across == check.FromMarkdown {
				c.Differences = slices.Clone(c.Differences) // armAtFault reads the original
				c.DropOrphanedConditions(q, r.orphanedWaiters)
			}
			isAsked := func(o check.Pair) bool { return o.Want == asked.pairs[i].Want && o.Got == asked.pairs[i].Got }
			v := verdicts[q.Reader][slices.IndexFunc(p.pairs, isAsked)]
			command := strings.Join(q.Command, " ")
			changes.takeFrom(&c, command, v.Arms, r.Strict)
			r.addReaderComparison(v, command, c, func(d check.Difference) string {
				return asked.armAtFault(found, i, d)
			})
		}
	}
	for _, reader := range check.Readers {
		for _, v := range verdicts[reader] {
			if v.Compared > 0 {
				r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
			}
		}
	}
	r.reportChanges(changes)
	return nil
}

// controlMaker returns the function that duplicates a copy for the question with the given number.
func (r *run) controlMaker(p readerCopies, question int) check.Duplicator {
	return func(ctx context.Context, index int) (check.Driver, func(), error) {
		original := p.copies[index]
		folder := fmt.Sprintf("control-%d-%d", question, index)
		t, err := r.newTrial(ctx, original.at, original.kind, original.arm, folder, nil)
		if err != nil {
			return check.Driver{}, nil, err
		}
		return t.Driver, t.remove, nil
	}
}

// forQuestion returns p with only the pairs that are compared for a question. Filtered lists are not
// compared between two copies without a state file: their full lists are compared, and so are the filtered
// lists of the copies that have the file.
func (p readerCopies) forQuestion(q check.Question) readerCopies {
	p.pairs = slices.DeleteFunc(slices.Clone(p.pairs), func(pair check.Pair) bool {
		return q.Filtered() && p.withoutStateFile[pair.Want]
	})
	return p
}

// armAtFault returns the arm at fault for a difference in one pair of copies. That needs a third arm which
// agrees with one of the two; without one, it returns "".
func (p readerCopies) armAtFault(found []check.Comparison, pair int, d check.Difference) string {
	want, got := p.pairs[pair].Want, p.pairs[pair].Got
	if p.copies[want].arm == p.copies[got].arm {
		return p.copies[got].arm
	}
	for i, other := range p.pairs {
		if i == pair || other.Want != want || other.Across != p.pairs[pair].Across {
			continue
		}
		if slices.Contains(found[i].Differences, d) {
			if other.Across.HasMarkdown() {
				return "" // LoopX reads all stores with the same code, so two of them do not outvote the files
			}
			return p.copies[want].arm
		}
		if !slices.ContainsFunc(found[i].Differences, func(o check.Difference) bool { return o.Field == d.Field }) {
			return p.copies[got].arm
		}
	}
	return ""
}

func (r *run) addReaderComparison(v *verdict, command string, c check.Comparison, blame func(check.Difference) string) {
	if c.Refusal != "" {
		r.noteUncheckedOnce("loopx "+command, "LoopX answers "+c.Refusal+", on the source and on the arms alike")
		return
	}
	if c.ControlError != nil {
		why := r.shareableMessage(c.ControlError.Error(), "a duplicate of the copy could not be asked")
		r.noteUncheckedOnce("whether loopx "+command+" depends on the copy's path", why)
	}
	if cause := c.WhyTurnsWereNotCompared(); cause != "" {
		r.noteUncheckedOnce(notchecked.Turns, cause)
	}
	v.Compared++
	for _, d := range c.Differences {
		v.addDifference(parity.Difference{
			Code:     differenceCodes[d.Change],
			Arm:      blame(d),
			TodoID:   d.TodoID,
			Field:    command + ": " + d.Field,
			Values:   map[string]string{"expected": d.Want, byLoopX: d.Got},
			Readable: map[string]string{"expected": d.WantText, byLoopX: d.GotText},
		})
	}
	for _, reason := range c.Excepted {
		if note := check.ExceptionPrefix + reason; !slices.Contains(v.Notes, note) {
			v.Notes = append(v.Notes, note)
		}
	}
}
