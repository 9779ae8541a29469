package qualify

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Scope says whose code a qualification measures.
const Scope = "this program's store code, not LoopX's"

// cause is a likely reason why a budget failed. It is derived from the stored latencies, so it describes the time
// of the measurement, whenever the ledger is read.
type cause struct{ name, remedy string }

// A folder keeps its results, so each remedy that measures again names another one.
var (
	causeBusy      = cause{"a busy machine", "when the machine is idle, measure again with another --dir"}
	causeDisk      = cause{"the disk", "use a faster disk, and measure it with another --dir"}
	causeProcessor = cause{"the processor",
		"use a machine with more or faster cores, preferably with SHA instructions, or choose another --store and --dir"}
	causeServer = cause{"the server or the network",
		"use a faster, closer or less busy server, and measure it with another --dir"}
	causeStore = cause{"this kind of store", "choose another --store and --dir"}
)

const (
	// Every read of the head does the same work, from the cache. If its p95 is this many times its median, reads
	// were waiting for a processor.
	busySpread = 4
	// A scan in SQLite verifies 133 states on average, and a read of the head one. A greater ratio of their medians
	// means that scans were interrupted, which most reads of the head are too short to be.
	busyScanRatio = 150
	// A commit computes about as much as a few reads of the head. Beyond this many, it mostly waits for its flush.
	diskCommitRatio = 10
)

// LikelyCause names what probably made a budget fail, such as "the disk". It is empty unless the budget failed.
func (l *Ledger) LikelyCause(b Budget) string {
	if b.Outcome != Failed {
		return ""
	}
	return l.causeOf(b).name
}

// Err returns nil unless a budget failed. The refusal has the likely cause of the first such budget, and its
// remedy.
func (l *Ledger) Err() error {
	for _, b := range l.Budgets {
		if b.Outcome != Failed {
			continue
		}
		likely := l.causeOf(b)
		return failure.Refuse(failure.KindDiffers, "budget_exceeded", "%d of %d budgets failed; for %q the likely cause is %s",
			l.Count(Failed), len(l.Budgets), b.About, likely.name).WithRemedy(likely.remedy)
	}
	return nil
}

func (l *Ledger) causeOf(b Budget) cause {
	if b.Name == "written" || b.Name == "memory" {
		return causeStore // these are amounts, which no machine's speed changes
	}
	isGrowth := strings.HasPrefix(b.Name, "growth_")
	part, _ := l.findPart(partBase)
	if isGrowth {
		part, _ = l.findPart(partLong)
	}
	waitsForDisk := part.waitsForFlush(b.Name)
	switch {
	case l.wasBusy(part) && !waitsForDisk:
		return causeBusy
	case l.Profile.FileSystem == serverFileSystem:
		return causeServer
	case waitsForDisk, isGrowth, b.Name == "recovery": // the last two read what may not be cached
		return causeDisk
	}
	return causeProcessor
}

// waitsForFlush reports whether most of the time of a budget's operation went into flushing a commit.
func (p Part) waitsForFlush(budget string) bool {
	head, _ := p.findLatency(opHead)
	commit, _ := p.findLatency(opCommit)
	receipt, _ := p.findLatency(opReceipt)
	if commit.P95Micros <= diskCommitRatio*head.P95Micros {
		return false
	}
	return budget == "commit" || budget == "command" && commit.P95Micros > receipt.P95Micros
}

// wasBusy reports whether a part's latencies show that other work competed for the processors.
func (l *Ledger) wasBusy(p Part) bool {
	head, _ := p.findLatency(opHead)
	scan, _ := p.findLatency(opScan)
	if head.P95Micros > busySpread*head.P50Micros {
		return true
	}
	return strings.HasPrefix(l.Profile.Store, "SQLite") && scan.P50Micros > busyScanRatio*head.P50Micros
}
