package board

import (
	"cmp"
	"context"
	"crypto/subtle"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// actionPreview is the preview of an action on a plan, with the form that executes it.
type actionPreview struct {
	basePage
	Plan, Effect, Button string
	Terms                [][2]string
	Waves                []fleet.Lot
	Changes              map[string][]string // by Goal, what its rehearsal has named
	Goals                []fleet.Key
	Holds                []fleet.HoldCount
	Fields               map[string]string // hidden form fields, which bind the action to what is shown
	Reason               bool              // the form asks for a reason
	Problem              string            // why the action is refused
}

// newActionPreview returns an empty preview for an HTTP request. It refuses a viewer.
func (b *Board) newActionPreview(w http.ResponseWriter, r *http.Request, p ledger.Person) (*actionPreview, bool) {
	if !p.Operator {
		b.showError(w, &p, failure.Refuse(failure.KindRefused, "permission_denied", "Only operators can change a plan"))
		return nil, false
	}
	plan := r.PathValue("plan")
	return &actionPreview{basePage: basePage{"Plan " + plan, &p}, Plan: plan, Fields: map[string]string{"token": formToken(r)}}, true
}

// renderPreview renders a preview, or why the action was refused.
func (b *Board) renderPreview(w http.ResponseWriter, s *actionPreview, err error) {
	status := http.StatusOK
	if err != nil {
		refusal := failure.AsRefusal(err)
		if s.Problem, status = refusal.Sentence, httpStatus(refusal); status == http.StatusNotFound && refusal.Reason != "plan_unknown" {
			status = http.StatusConflict
		}
	}
	b.render(w, status, "steer", s)
}

var noAction = failure.Refuse(failure.KindUsage, "argument_value", "there is no such action")

// servePreview shows what an action would do.
func (b *Board) servePreview(w http.ResponseWriter, r *http.Request, p ledger.Person) {
	if s, may := b.newActionPreview(w, r, p); may {
		b.renderPreview(w, s, s.describe(r.Context(), b.ledger, r.PathValue("action"), r.URL.Query()))
	}
}

func (s *actionPreview) describe(ctx context.Context, l *ledger.Ledger, action string, query url.Values) error {
	plan, found, err := control.Look(ctx, l, s.Plan)
	if err != nil {
		return err
	}
	s.Terms = [][2]string{{"target", nameStore(plan.Target)}, {"Goals left", cmp.Or(Summary(found.States), "none")}}
	s.Terms = append(s.Terms, Terms(plan, found.Accepted)...)
	s.Fields["digest"] = plan.Digest
	if action == "approve" || action == "start" {
		if s.Changes, err = control.RehearsedChanges(ctx, l, s.Plan); err != nil {
			return err
		}
	}
	switch action {
	case "pause":
		s.Button, s.Effect = "Pause", "No further Goal starts to move. Migrations in progress finish."
	case "stop":
		s.Button, s.Effect = "Stop", "No further Goal starts to move. Migrations in progress finish, and nothing is rolled back."
	case "skip":
		s.Button, s.Effect, s.Reason = "Skip", "This Goal is taken out of the plan and stays as it is.", true
		key, err := parseGoalParameter(query)
		s.Goals = []fleet.Key{key}
		return err
	case "continue":
		s.Button, s.Effect = "Continue", "Released Goals start to move. The next wave begins when all earlier Goals pass a new health check."
	case "retry":
		s.Button, s.Effect = "Retry", "If this Goal failed a health check, it is checked again now. Otherwise it is tried again once the plan runs."
		key, err := parseGoalParameter(query)
		s.Goals = []fleet.Key{key}
		return err
	case "accept":
		s.Button, s.Effect, s.Reason = "Accept", "These holds are accepted in your name. You cannot approve the plan afterwards.", true
		s.Holds = slices.DeleteFunc(found.Holds, func(h fleet.HoldCount) bool { return !h.Acceptable || hold.ByRecord(h.Code) })
		if len(s.Holds) == 0 {
			return failure.Refuse(failure.KindRefused, "nothing_held", "the plan has no hold that can be accepted here")
		}
	case "approve":
		s.Button, s.Effect, s.Holds = "Approve", "You approve these Goals, waves, limits and accepted holds. Any change needs a new approval.", found.Holds
		if plan.Limits.Waves != "" {
			s.Waves, err = control.Waves(ctx, l, s.Plan)
		}
	case "start":
		s.Button, s.Effect = "Start", "The first wave begins. The others follow as their gates open."
		start, err := control.Preview(ctx, l, s.Plan, "")
		s.Waves = start.Waves
		return err
	case "rollback":
		return s.describeRollback(ctx, l, query.Get("part"))
	default:
		return noAction
	}
	return err
}

func (s *actionPreview) describeRollback(ctx context.Context, l *ledger.Ledger, text string) error {
	part, err := control.ParsePart(text)
	if err != nil {
		return err
	}
	back, err := control.LookBack(ctx, l, s.Plan, part)
	s.Terms, s.Goals, s.Fields["digest"] = nil, back.Goals, back.Digest
	s.Button, s.Effect = "Roll back", "These Goals return to their previous stores now, with all later commits. The plan stops."
	for _, code := range slices.Sorted(maps.Keys(back.Holds)) {
		s.Holds = append(s.Holds, fleet.HoldCount{Code: code, Goals: back.Holds[code], Sentence: reasonMeaning(code)})
	}
	if len(s.Holds) > 0 {
		s.Fields["as"] = back.Plan
		s.Button, s.Effect = "Plan the rollback", "This rollback has holds, so it becomes the new plan "+back.Plan+", in which they can be accepted. This plan stops, and nothing moves yet."
	}
	return err
}

func reasonMeaning(code string) string { return reason.Of(code).Meaning }

func parseGoalParameter(values url.Values) (fleet.Key, error) {
	key, err := fleet.ParseKey(values.Get("goal"))
	if err != nil {
		return key, failure.Refuse(failure.KindUsage, "argument_value", "%v", err)
	}
	return key, nil
}

// executeAction executes a previewed action, on a connection with the person's own role.
func (b *Board) executeAction(w http.ResponseWriter, r *http.Request, p ledger.Person) {
	s, may := b.newActionPreview(w, r, p)
	if !may {
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, 10_000)
	if subtle.ConstantTimeCompare([]byte(r.PostFormValue("token")), []byte(formToken(r))) != 1 {
		b.renderPreview(w, s, failure.Refuse(failure.KindRefused, "permission_denied", "this form is not from your session; open the preview again"))
		return
	}
	l, err := b.auth.connectAsUser(r)
	if err == nil {
		defer l.Close()
		err = s.apply(r.Context(), l, r.PathValue("action"), r.Form)
	}
	if err != nil {
		b.renderPreview(w, s, err)
		return
	}
	b.mu.Lock()
	clear(b.cache) // the next page shows the change
	b.mu.Unlock()
	http.Redirect(w, r, "/?"+url.Values{"plan": {cmp.Or(r.Form.Get("as"), s.Plan)}}.Encode(), http.StatusSeeOther)
}

func (s *actionPreview) apply(ctx context.Context, l *ledger.Ledger, action string, form url.Values) (err error) {
	switch action {
	case "pause":
		err = control.Pause(ctx, l, s.Plan)
	case "stop":
		err = control.Stop(ctx, l, s.Plan)
	case "skip":
		key, err := parseGoalParameter(form)
		if err != nil {
			return err
		}
		return control.Skip(ctx, l, s.Plan, key, form.Get("reason"))
	case "continue":
		_, err = control.Continue(ctx, l, s.Plan)
	case "retry":
		key, err := parseGoalParameter(form)
		if err != nil {
			return err
		}
		return control.Retry(ctx, l, s.Plan, key)
	case "accept":
		if len(form["code"]) == 0 {
			return failure.Refuse(failure.KindUsage, "argument_missing", "choose the holds to accept")
		}
		if plan, _, err := control.Look(ctx, l, s.Plan); err != nil {
			return err
		} else if plan.Digest != form.Get("digest") {
			return failure.Refuse(failure.KindConflict, "plan_changed", "the plan or its holds have changed; open the preview again")
		}
		_, err = control.Accept(ctx, l, s.Plan, form["code"], s.Person.Name, form.Get("reason"))
	case "approve":
		err = control.Approve(ctx, l, s.Plan, form.Get("digest"))
	case "start":
		_, err = control.Execute(ctx, l, s.Plan, "", form.Get("digest"))
	case "rollback":
		part, err := control.ParsePart(form.Get("part"))
		if err != nil {
			return err
		}
		if form.Has("as") {
			_, err = control.DraftRollback(ctx, l, s.Plan, part, form.Get("as"))
		} else {
			_, err = control.Rollback(ctx, l, s.Plan, part, form.Get("digest"))
		}
		return err
	default:
		return noAction
	}
	return err
}
