package render

import (
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// AuthorityFacts is the JSON form of [Authority].
func AuthorityFacts(v fence.Verdict) map[string]any {
	facts := map[string]any{"row": v.Row, "kind": v.Kind, "blocked": v.Blocked}
	for name, value := range map[string]string{"store_identity": string(v.Identity), "reason_code": v.Reason, "detail": v.Detail, "migration_id": v.Migration} {
		if value != "" {
			facts[name] = value
		}
	}
	if len(v.Findings) > 0 {
		facts["findings"] = v.Findings
	}
	return facts
}

// Authority shows which store is the authority, and why.
func Authority(root string, v fence.Verdict, o fence.Observation) screen.Table {
	store := string(v.Kind)
	if s := o.Selector.Selection; s != nil && s.TenantID == storename.ServiceTenant {
		store = "the service of another host"
	}
	if v.Blocked {
		store = "none: " + v.Detail + " (" + v.Reason + ")"
	}
	table := screen.Pairs("Authority", "Store", store, "Because", v.Row, "Identity", string(v.Identity),
		"Runtime root", root, "Writer fence", string(o.WriterFence.State)+" "+o.WriterFence.ID,
		"Selector", string(o.Selector.State))
	for _, finding := range v.Findings {
		table.Add("Finding", codeWithMeaning(finding))
	}
	return table
}

// StoreFacts is the JSON form of [Store].
func StoreFacts(s cutover.StoreInspection) map[string]any {
	facts := map[string]any{"kind": s.Kind, "where": s.Where, "authority": s.Authority, "verified": s.Defect == nil}
	if s.Defect != nil {
		facts["defect"] = Where(s.Defect)
		facts["reason_code"] = Refusal(s.Defect).Reason
		return facts
	}
	LineageFacts(facts, s.Lineage)
	todos, leases := HeadCounts(s.Head.Projection)
	facts["todos"], facts["leases"] = todos, leases
	if limit := noteTodosTooLargeForLoopX(s); len(limit) > 0 {
		facts["notes"] = limit
	}
	facts["nokv"] = map[string]any{"fits": s.NoKV.Full == 0, "bytes": s.NoKV.Length(), "limit": authority.NoKVLimit, "full_at_cursor": s.NoKV.Ends().String()}
	return facts
}

// LineageFacts adds the JSON form of [Lineage] to facts.
func LineageFacts(facts map[string]any, l authority.Lineage) {
	facts["format"], facts["store_identity"] = l.Format, l.Identity
	facts["cursor"], facts["provider_revision"] = l.End.Cursor.String(), l.End.Revision
	facts["transactions"], facts["events"], facts["receipts"] = l.Transactions, l.Events, l.Receipts
	facts["bytes"], facts["logical_digest"] = l.Bytes, l.Logical
	if len(l.Findings) > 0 {
		facts["findings"] = l.Findings
	}
}

// Store shows the result of verifying a store: its history and head, or its defect.
func Store(s cutover.StoreInspection) screen.Table {
	title := StoreName(s.Kind)
	if s.Authority {
		title += " (the authority)"
	}
	if s.Defect != nil {
		return screen.Pairs(title, "Where", s.Where, "Verified", "NO: "+describeStoreDefect(s.Defect))
	}
	todos, leases := HeadCounts(s.Head.Projection)
	table := Lineage(title, s.Where, s.Lineage)
	table.Add("Verified", "yes, every row")
	table.Add("Head", human.Count(todos, "Todo")+", "+human.Count(leases, "lease"))
	for _, limit := range noteTodosTooLargeForLoopX(s) {
		table.Add("Note", limit.Detail+" ("+limit.Code+")")
	}
	fits := "fits, until about cursor " + s.NoKV.Ends().String()
	if s.NoKV.Full != 0 {
		fits = "does not fit: the document reaches its size limit at cursor " + s.NoKV.Full.String()
	}
	table.AddDetails("In NoKV", fits)
	return table
}

// noteTodosTooLargeForLoopX reports Todos that are too large in total for LoopX's planning. For a
// Goal that is already in a store this is a note, not a hold: LoopX refuses to plan there too, so a
// migration makes nothing worse.
func noteTodosTooLargeForLoopX(s cutover.StoreInspection) []hold.Hold {
	if !s.Authority {
		return nil
	}
	return hold.PlanningLimit(s.Head.Projection, "todos")
}

// Lineage summarizes a history whose every row was verified: its identity, last cursor, size and
// digest.
func Lineage(title, where string, l authority.Lineage) screen.Table {
	history := human.Count(l.Transactions, "commit") + ", " + human.Count(l.Events, "event") + ", " +
		human.Count(l.Receipts, "receipt") + ", " + human.Size(l.Bytes)
	table := screen.Pairs(title, "Format", string(l.Format), "History", history)
	table.AddDetails("Where", where, "Identity", string(l.Identity), "Cursor", l.End.Cursor.String(),
		"Revision", string(l.End.Revision), "Logical digest", l.Logical.String())
	for _, f := range l.Findings {
		table.Add("Finding", describeStoreFinding(f))
	}
	return table
}

func describeStoreFinding(f authority.Finding) string {
	text := codeWithMeaning(f.Code)
	if f.Cursor != 0 {
		text += " at cursor " + f.Cursor.String()
	}
	if f.Field != "" {
		text += ", field " + f.Field
	}
	if f.Detail != "" {
		text += ": " + f.Detail
	}
	return text
}

// codeWithMeaning returns a reason code followed by its meaning from the error catalogue.
func codeWithMeaning(code string) string {
	return strings.TrimSuffix(code+": "+strings.TrimSuffix(reason.Of(code).Meaning, "."), ": ")
}

// describeStoreDefect says what is wrong with a store, and where.
func describeStoreDefect(err error) string {
	where := Where(err)
	text := Refusal(err).Sentence + " (" + Refusal(err).Reason + ")"
	for _, key := range []string{"cursor", "operation_id", "field"} {
		if value, there := where[key]; there {
			text += fmt.Sprintf(", %s %v", key, value)
		}
	}
	return text
}

// HeadCounts counts the Todos and leases of a head.
func HeadCounts(projection authority.Canonical) (todos, leases int) {
	h := head.Of(projection)
	return len(h.Todos), len(h.Leases)
}
