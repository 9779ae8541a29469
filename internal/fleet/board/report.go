package board

import (
	"bytes"
	"html/template"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

type reportPage struct {
	fleet.Record
	Style    template.CSS
	Waves    []waveView
	Requests []reportRow
}

type reportRow struct {
	fleet.Item
	Outcome string
	Page    string       // relative path of its evidence page
	Now     *fleet.Entry // the Goal's last known state, set only in the row of its last request
}

// Report renders the report page of a whole plan: one file without scripts. pages maps a request's id to the path
// of its evidence page.
func Report(r fleet.Record, pages map[string]string) ([]byte, error) {
	p := reportPage{Record: r, Style: template.CSS(pageStyle), Waves: planViews([]fleet.PlanState{r.Plan}, r.At)[0].Waves} // #nosec G203 -- this package's own
	now := map[string]*fleet.Entry{}
	for _, g := range r.Goals {
		if g.Move != nil {
			now[g.Move.Request] = &g
		}
	}
	for _, i := range r.Requests {
		if i.Next != "" && i.Progress.Operation == "" { // a preview that a later one replaced
			continue
		}
		p.Requests = append(p.Requests, reportRow{i, Outcome(i), pages[i.ID], now[i.ID]})
	}
	var text bytes.Buffer
	err := templates.ExecuteTemplate(&text, "report", p)
	return text.Bytes(), err
}
