package request

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

const (
	freeze   = CommandFreeze
	imports  = CommandImport
	compare  = CommandCompare
	promote  = CommandPromote
	cutover  = CommandCutover
	rollback = CommandRollback
	adopt    = CommandAdopt
)

// fields lists the fields in the order in which their flags are printed. The fingerprint keys are part of
// stored fingerprints, and must never change.
var fields = []field{
	principalField, targetField, backupField, takeField, freeField,
	boolField("hand-over", "hand_over", onlyFor("export"), func(r *Request) *bool { return &r.HandOver }),
	boolField("follow", "follow", onlyFor(imports), func(r *Request) *bool { return &r.Follow }),
	durationField("for", "", onlyFor(imports), func(r *Request) *time.Duration { return &r.For }),
	boolField("writers-stopped", "writers_stopped", onlyFor(freeze, imports, promote, cutover, rollback), func(r *Request) *bool { return &r.WritersStopped }),
	stringField("handoff-mode", "handoff_mode", onlyFor(freeze, imports, cutover, "restore"), func(r *Request) *string { return &r.HandoffMode }),
	boolField("without-record", "without_record", onlyFor(CommandAbort), func(r *Request) *bool { return &r.WithoutRecord }),
	boolField("upgrade-journal", "upgrade_journal", onlyFor(rollback), func(r *Request) *bool { return &r.UpgradeJournal }),
	boolField("check-loopx", "", onlyFor("status"), func(r *Request) *bool { return &r.CheckLoopX }),
	boolField("detach", "detach", onlyFor(adopt), func(r *Request) *bool { return &r.Detach }),
	boolField("take-the-lead", "take_the_lead", onlyFor(adopt), func(r *Request) *bool { return &r.TakeLead }),
	acceptField,
	durationField("max-stall", "max_stall", onlyFor(cutover, rollback), func(r *Request) *time.Duration { return &r.MaxStall }),
	durationField("wait", "", onlyFor(cutover, rollback), func(r *Request) *time.Duration { return &r.Wait }),
	rehearsalField, parityField,
	stringField("store-identity", "store_identity", onlyFor(CommandUpgradeHead, "export"), func(r *Request) *authority.Identity { return &r.Store }),
	throughField,
	stringField("operation-id", "", nil, func(r *Request) *string { return &r.OperationID }),
	stringField("plan-digest", "plan", nil, func(r *Request) *string { return &r.PlanDigest }),
	boolField("execute", "", nil, func(r *Request) *bool { return &r.Execute }),
}

var principalField = field{flag: "PRINCIPAL", commands: onlyFor(CommandGrant, CommandRevoke),
	format: func(r Request) options {
		if r.Principal == "" {
			return nil
		}
		return options{{Value: r.Principal}}
	},
	addToFingerprint: func(r Request, arguments map[string]string) {
		if r.Principal != "" {
			arguments["principal"] = r.Principal
		}
	}}

var targetField = field{flag: "to",
	format: func(r Request) options {
		url := r.To.Server
		if r.To.Kind != "" && r.To.Kind != authority.KindPostgreSQL {
			url = string(r.To.Kind) + ":" + r.To.Path
		}
		return append(cmdline.Each("to", url), cmdline.Each("tenant", r.To.Tenant)...)
	},
	addToFingerprint: func(r Request, arguments map[string]string) {
		arguments["to"], arguments["place"], arguments["tenant"] = string(r.To.Kind), r.To.LocationDigest(), r.To.Tenant
	}}

// backupField is not in the fingerprint, because a retry may name the file by another path. The plan digest
// covers the file.
var backupField = field{flag: "FILE", commands: onlyFor("restore", "export"),
	format: func(r Request) options {
		switch {
		case r.Backup == "":
			return nil
		case r.Command == "restore":
			return options{{Value: r.Backup}}
		}
		return cmdline.Each("to", "backup:"+r.Backup)
	}}

// takeField is not in the fingerprint, because the plan digest covers the chosen versions.
var takeField = field{flag: "take", commands: onlyFor("restore"),
	read: func(flags Flags, r *Request) error {
		r.Take = flags.StringSlice("take")
		return nil
	},
	format: func(r Request) options { return cmdline.Each("take", r.Take...) }}

// freeField is not in the fingerprint, because the plan digest covers the leftovers to remove.
var freeField = field{flag: "free", commands: onlyFor("prune"),
	read: func(flags Flags, r *Request) error {
		r.Free = flags.StringSlice("free")
		return nil
	},
	format: func(r Request) options { return cmdline.Each("free", r.Free...) }}

var acceptField = field{flag: "accept",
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
	format: func(r Request) (line options) {
		for _, a := range r.Accept {
			line = append(line, cmdline.Separate("accept", hold.FormatAccepted(a)))
		}
		if line != nil { // one owner and one reason apply to all holds
			line = append(line, cmdline.Separate("owner", cmp.Or(r.Accept[0].Owner, human.OwnerToFill)),
				cmdline.Separate("reason", cmp.Or(r.Accept[0].Reason, human.ReasonToFill)))
		}
		return line
	},
	addToFingerprint: func(r Request, arguments map[string]string) {
		for _, a := range r.Accept {
			arguments["accept "+a.Hold+":"+a.Record] = a.Owner + ": " + a.Reason
		}
	}}

var rehearsalField = field{flag: "rehearsal", commands: onlyFor(promote, cutover),
	read: func(flags Flags, r *Request) error {
		r.Demand = hold.Prerequisites{
			File:     flags.String("rehearsal"),
			Required: flags.Bool("require-rehearsal"),
			MaxAge:   flags.Duration("rehearsal-max-age"),
		}
		if r.Demand.MaxAge > 0 && r.Demand.File == "" {
			return failure.Refuse(failure.KindUsage, "flag_without_effect", "--rehearsal-max-age goes with --rehearsal only")
		}
		return nil
	},
	format:           func(r Request) options { return cmdline.SplitOptions(r.Demand.Flags()) },
	addToFingerprint: func(r Request, arguments map[string]string) { maps.Copy(arguments, r.Demand.Arguments()) }}

var parityField = field{flag: "page", commands: onlyFor(imports, compare, promote, cutover, rollback),
	read: func(flags Flags, r *Request) error {
		r.Parity.MinimumOperations, r.Parity.RequireEventKinds = flags.Uint64("minimum-operations"), flags.StringSlice("require-event-kind")
		if !flags.IsSet("page") {
			return nil
		}
		r.Parity.PageSizes = []int{flags.Int("page")}
		if flags.Int("page") < 1 {
			return failure.Refuse(failure.KindUsage, "flag_value", "--page must be at least 1")
		}
		return nil
	},
	format: func(r Request) (line options) {
		if n := r.Parity.MinimumOperations; n != 0 {
			line = cmdline.Each("minimum-operations", strconv.FormatUint(n, 10))
		}
		for _, size := range r.Parity.PageSizes {
			line = append(line, cmdline.Separate("page", strconv.Itoa(size)))
		}
		for _, kind := range r.Parity.RequireEventKinds {
			line = append(line, cmdline.Separate("require-event-kind", kind))
		}
		return line
	},
	addToFingerprint: func(r Request, arguments map[string]string) {
		o := r.Parity
		arguments["parity"] = ""
		if o.MinimumOperations != 0 || len(o.RequireEventKinds)+len(o.PageSizes) > 0 {
			arguments["parity"] = fmt.Sprintf("%d %q %v", o.MinimumOperations, o.RequireEventKinds, o.PageSizes)
		}
	}}

var throughField = field{flag: "through",
	read: func(flags Flags, r *Request) (err error) {
		if text := flags.String("through"); text != "" {
			if r.Through, err = authority.ParseCursor(text); err != nil {
				return failure.Refuse(failure.KindUsage, "flag_value", "--through is %q and must be a cursor, a number from 1", text)
			}
		}
		return nil
	},
	format: func(r Request) options {
		if r.Through == 0 {
			return nil
		}
		return cmdline.Each("through", r.Through.String())
	},
	addToFingerprint: func(r Request, arguments map[string]string) {
		arguments["through"] = strconv.FormatUint(uint64(r.Through), 10)
	}}
