package board

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/VictoriaMetrics/metrics"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// serveMetrics serves the Prometheus metrics. Each request is authenticated by HTTP basic authentication.
func (b *Board) serveMetrics(w http.ResponseWriter, r *http.Request) {
	name, password, _ := r.BasicAuth()
	if _, err := b.auth.authenticate(r.Context(), r.RemoteAddr, name, password); err != nil {
		refusal := failure.AsRefusal(err)
		w.Header().Set("WWW-Authenticate", `Basic realm="loopx-fleet", charset="UTF-8"`)
		status := httpStatus(refusal)
		if status == http.StatusForbidden {
			status = http.StatusUnauthorized
		}
		http.Error(w, refusal.Sentence, status)
		return
	}
	s, err := b.snapshot(r.Context(), "")
	if err != nil {
		http.Error(w, failure.AsRefusal(err).Sentence, http.StatusServiceUnavailable)
		return
	}
	var text bytes.Buffer
	writeMetrics(&text, s)
	metrics.WriteProcessMetrics(&text)
	b.writeResponse(w, "text/plain; version=0.0.4", text.Bytes())
}

// series writes the samples of one metric. Labels are given as alternating names and values.
type series struct {
	out  *bytes.Buffer
	name string
}

func newGauge(out *bytes.Buffer, name, help string) *series {
	fmt.Fprintf(out, "# HELP loopx_fleet_%s %s\n# TYPE loopx_fleet_%s gauge\n", name, help, name)
	return &series{out, "loopx_fleet_" + name}
}

func (s *series) add(value float64, labels ...string) {
	name := s.name
	if len(labels) > 0 {
		name += formatLabels(labels)
	}
	metrics.WriteGaugeFloat64(s.out, name, value)
}

func (s *series) addWave(plan string, w fleet.Wave) {
	for _, state := range fleet.States {
		if n := w.States[state]; n > 0 {
			s.add(float64(n), "plan", plan, "verb", string(w.Verb), "wave", fmt.Sprint(w.Number), "state", string(state))
		}
	}
}

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func formatLabels(labels []string) string {
	var parts []string
	for i := 0; i < len(labels); i += 2 {
		parts = append(parts, labels[i]+`="`+labelEscaper.Replace(labels[i+1])+`"`)
	}
	return "{" + strings.Join(parts, ",") + "}"
}

func writeMetrics(out *bytes.Buffer, s fleet.Snapshot) {
	g := newGauge(out, "goals", "Goals by host, kind of store and what their agents see.")
	for _, c := range s.Goals {
		g.add(float64(c.Goals), "host", c.Host, "authority", c.Authority, "state", string(c.Standing))
	}
	newGauge(out, "frozen_goals", "Goals to which nobody can write because of a migration.").add(float64(countGoals(s, fleet.GoalFrozen)))
	newGauge(out, "unknown_goals", "Goals of which it is unknown whether agents can work. They may be frozen.").add(float64(countGoals(s, fleet.GoalUnknown)))
	alarm := 0.0
	if Alarm(s) != nil {
		alarm = 1
	}
	newGauge(out, "alarm", "1 while loopx-fleet status exits with status 6.").add(alarm)
	newGauge(out, "paused_queues", "Queues that are paused in River.").add(float64(len(s.Paused)))
	newGauge(out, "write_stall_longest_seconds", "The longest write stall of any attempt.").add(float64(s.Stalls.Longest) / 1000)
	longest := 0.0
	if len(s.Frozen) > 0 {
		longest = since(s.At, *s.Frozen[0].Frozen).Seconds()
	}
	newGauge(out, "frozen_longest_seconds", "How long the longest of them has been frozen.").add(longest)
	g = newGauge(out, "plan_phase", "1 for the phase of each plan.")
	for _, p := range s.Plans {
		g.add(1, "plan", p.Name, "phase", string(p.Phase))
	}
	g = newGauge(out, "requests", "Requests by plan, wave and state.")
	for _, p := range s.Plans {
		for _, w := range p.Waves {
			g.addWave(p.Name, w)
		}
	}
	writeHosts(out, s)
	writeStalls(out, s.Stalls)
}

func writeHosts(out *bytes.Buffer, s fleet.Snapshot) {
	g := newGauge(out, "agent_last_seen_timestamp_seconds", "When each agent last reported, 0 for never.")
	for _, h := range s.Hosts {
		seen := 0.0
		if !h.Seen.IsZero() {
			seen = float64(h.Seen.UnixMilli()) / 1000
		}
		g.add(seen, "host", h.Host)
	}
	g = newGauge(out, "jobs", "Jobs under way in the queue of each host, by River's state.")
	for _, h := range s.Hosts {
		for _, state := range slices.Sorted(maps.Keys(h.Jobs)) {
			g.add(float64(h.Jobs[state]), "host", h.Host, "state", state)
		}
	}
}

// writeStalls writes a histogram of the plans that a snapshot has.
func writeStalls(out *bytes.Buffer, s fleet.Stalls) {
	const name = "loopx_fleet_write_stall_seconds"
	fmt.Fprintf(out, "# HELP %s How long agents could not write while their Goals moved.\n# TYPE %s histogram\n", name, name)
	below := 0
	for i, n := range s.Counts {
		below += n
		bound := "+Inf"
		if i < len(fleet.StallBounds) {
			bound = fmt.Sprint(float64(fleet.StallBounds[i]) / 1000)
		}
		metrics.WriteCounterUint64(out, fmt.Sprintf(`%s_bucket{le="%s"}`, name, bound), uint64(below)) // #nosec G115 -- a count
	}
	metrics.WriteCounterFloat64(out, name+"_sum", float64(s.Sum)/1000)
	metrics.WriteCounterUint64(out, name+"_count", uint64(below)) // #nosec G115 -- a count
}
