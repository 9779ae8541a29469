package request

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/position"
)

const (
	freeze   = position.CommandFreeze
	imports  = position.CommandImport
	compare  = position.CommandCompare
	promote  = position.CommandPromote
	cutover  = position.CommandCutover
	rollback = position.CommandRollback
	adopt    = position.CommandAdopt
)

// fields are in the order in which they are spelled. A key is part of stored fingerprints, and must never change.
var fields = []field{
	principal, target, backup, versions, leftovers,
	boolean("hand-over", "hand_over", only("export"), func(r *Request) *bool { return &r.HandOver }),
	boolean("follow", "follow", only(imports), func(r *Request) *bool { return &r.Follow }),
	limit("for", "", only(imports), func(r *Request) *time.Duration { return &r.For }),
	boolean("writers-stopped", "writers_stopped", only(freeze, imports, promote, cutover, rollback), func(r *Request) *bool { return &r.WritersStopped }),
	text("handoff-mode", "handoff_mode", only(freeze, imports, cutover, "restore"), func(r *Request) *string { return &r.HandoffMode }),
	boolean("without-record", "without_record", only(position.CommandAbort), func(r *Request) *bool { return &r.WithoutRecord }),
	boolean("upgrade-journal", "upgrade_journal", only(rollback), func(r *Request) *bool { return &r.UpgradeJournal }),
	boolean("check-loopx", "", only("status"), func(r *Request) *bool { return &r.CheckLoopX }),
	boolean("detach", "detach", only(adopt), func(r *Request) *bool { return &r.Detach }),
	boolean("take-the-lead", "take_the_lead", only(adopt), func(r *Request) *bool { return &r.TakeLead }),
	acceptances,
	limit("max-stall", "max_stall", only(cutover, rollback), func(r *Request) *time.Duration { return &r.MaxStall }),
	limit("wait", "", only(cutover, rollback), func(r *Request) *time.Duration { return &r.Wait }),
	demand, parity,
	text("store-identity", "store_identity", only(position.CommandUpgradeHead, "export"), func(r *Request) *authority.Identity { return &r.Store }),
	through,
	text("operation-id", "", nil, func(r *Request) *string { return &r.OperationID }),
	text("plan-digest", "plan", nil, func(r *Request) *string { return &r.PlanDigest }),
	boolean("execute", "", nil, func(r *Request) *bool { return &r.Execute }),
}

var principal = field{flag: "PRINCIPAL", commands: only(position.CommandGrant, position.CommandRevoke),
	spell: func(r Request) []string {
		if r.Principal == "" {
			return nil
		}
		return []string{r.Principal}
	},
	identify: func(r Request, arguments map[string]string) {
		if r.Principal != "" {
			arguments["principal"] = r.Principal
		}
	}}

var target = field{flag: "to",
	spell: func(r Request) []string {
		url := r.To.Server
		if r.To.Kind != "" && r.To.Kind != authority.KindPostgreSQL {
			url = string(r.To.Kind) + ":" + r.To.Path
		}
		return append(flagged("to", url), flagged("tenant", r.To.Tenant)...)
	},
	identify: func(r Request, arguments map[string]string) {
		arguments["to"], arguments["place"], arguments["tenant"] = string(r.To.Kind), r.To.Place(), r.To.Tenant
	}}

// backup is not in the fingerprint: the plan binds the file, which a retry may name by another path.
var backup = field{flag: "FILE", commands: only("restore", "export"),
	spell: func(r Request) []string {
		switch {
		case r.Backup == "":
			return nil
		case r.Command == "restore":
			return []string{r.Backup}
		}
		return flagged("to", "backup:"+r.Backup)
	}}

// versions are not in the fingerprint: the plan binds what they choose.
var versions = field{flag: "take", commands: only("restore"),
	read: func(flags Flags, r *Request) error {
		r.Take = flags.StringSlice("take")
		return nil
	},
	spell: func(r Request) (line []string) {
		for _, choice := range r.Take {
			line = append(line, "--take", choice)
		}
		return line
	}}

// leftovers are not in the fingerprint: the plan binds them.
var leftovers = field{flag: "free", commands: only("prune"),
	read: func(flags Flags, r *Request) error {
		r.Free = flags.StringSlice("free")
		return nil
	},
	spell: func(r Request) (line []string) {
		for _, name := range r.Free {
			line = append(line, "--free", name)
		}
		return line
	}}

// What a printed command leaves to the operator: who accepts a hold, and why. Both contain a
// space, so that they are printed in quotes and can be replaced by any text.
const (
	OwnerToFill  = "YOUR NAME"
	ReasonToFill = "THE REASON"
)

var acceptances = field{flag: "accept",
	read: func(flags Flags, r *Request) error {
		for _, text := range flags.StringSlice("accept") {
			accepted, err := hold.ParseAccepted(text)
			if err != nil {
				return err
			}
			accepted.Owner, accepted.Reason = flags.String("owner"), flags.String("reason")
			r.Accept = append(r.Accept, accepted)
		}
		return nil
	},
	spell: func(r Request) (line []string) {
		for _, a := range r.Accept {
			line = append(line, "--accept", hold.Spelled(a))
		}
		if line != nil { // one owner and one reason stand for all
			line = append(line, "--owner", cmp.Or(r.Accept[0].Owner, OwnerToFill), "--reason", cmp.Or(r.Accept[0].Reason, ReasonToFill))
		}
		return line
	},
	identify: func(r Request, arguments map[string]string) {
		for _, a := range r.Accept {
			arguments["accept "+a.Hold+":"+a.Record] = a.Owner + ": " + a.Reason
		}
	}}

var demand = field{flag: "rehearsal", commands: only(promote, cutover),
	read: func(flags Flags, r *Request) error {
		r.Demand = hold.Demand{File: flags.String("rehearsal"), Required: flags.Bool("require-rehearsal"), MaxAge: flags.Duration("rehearsal-max-age")}
		if r.Demand.MaxAge > 0 && r.Demand.File == "" {
			return hold.Refuse(hold.KindUsage, "flag_without_effect", "--rehearsal-max-age goes with --rehearsal only")
		}
		return nil
	},
	spell:    func(r Request) []string { return r.Demand.Line() },
	identify: func(r Request, arguments map[string]string) { maps.Copy(arguments, r.Demand.Arguments()) }}

var parity = field{flag: "page", commands: only(imports, compare, promote, cutover, rollback),
	read: func(flags Flags, r *Request) error {
		r.Parity.MinimumOperations, r.Parity.RequireEventKinds = flags.Uint64("minimum-operations"), flags.StringSlice("require-event-kind")
		if !flags.IsSet("page") {
			return nil
		}
		if r.Parity.PageSizes = []int{flags.Int("page")}; flags.Int("page") < 1 {
			return hold.Refuse(hold.KindUsage, "flag_value", "--page must be at least 1")
		}
		return nil
	},
	spell: func(r Request) (line []string) {
		if n := r.Parity.MinimumOperations; n != 0 {
			line = flagged("minimum-operations", strconv.FormatUint(n, 10))
		}
		for _, size := range r.Parity.PageSizes {
			line = append(line, "--page", strconv.Itoa(size))
		}
		for _, kind := range r.Parity.RequireEventKinds {
			line = append(line, "--require-event-kind", kind)
		}
		return line
	},
	identify: func(r Request, arguments map[string]string) {
		o := r.Parity
		if arguments["parity"] = ""; o.MinimumOperations != 0 || len(o.RequireEventKinds)+len(o.PageSizes) > 0 {
			arguments["parity"] = fmt.Sprintf("%d %q %v", o.MinimumOperations, o.RequireEventKinds, o.PageSizes)
		}
	}}

var through = field{flag: "through",
	read: func(flags Flags, r *Request) (err error) {
		if text := flags.String("through"); text != "" {
			if r.Through, err = authority.ParseCursor(text); err != nil {
				return hold.Refuse(hold.KindUsage, "flag_value", "--through is %q and must be a cursor, a number from 1", text)
			}
		}
		return nil
	},
	spell: func(r Request) []string {
		if r.Through == 0 {
			return nil
		}
		return flagged("through", r.Through.String())
	},
	identify: func(r Request, arguments map[string]string) {
		arguments["through"] = strconv.FormatUint(uint64(r.Through), 10)
	}}
