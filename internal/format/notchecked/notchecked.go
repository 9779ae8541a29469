// Package notchecked writes and reads the texts that say what was not checked. A rehearsal's result stores the names
// of its entries, so those are permanent.
package notchecked

import "strings"

const (
	holdPrefix      = "hold "
	plantedPrefix   = "planted difference "
	remarkSeparator = "; "
)

// TargetFormat names the entry which says that the private server may have another format than the real target.
const TargetFormat = "the format of your PostgreSQL database"

// Hold names the entry for a hold, given as CODE or CODE:RECORD, that a rehearsal ignored.
func Hold(hold string) string { return holdPrefix + hold }

// HoldCode returns the code in a name that Hold made.
func HoldCode(name string) (code string, isHold bool) {
	hold, isHold := strings.CutPrefix(name, holdPrefix)
	if !isHold {
		return "", false
	}
	code, _, _ = strings.Cut(hold, ":")
	return code, true
}

// ReadingOfCopy names the entry for a copy of an arm, in a kind of store, that LoopX cannot read.
func ReadingOfCopy(kind, arm string) string { return "LoopX on the " + kind + " copy of arm " + arm }

// PlantedDifference names the entry for a difference that could not be planted on an arm.
func PlantedDifference(difference, arm string) string {
	return plantedPrefix + difference + " on arm " + arm
}

// IsPlantedDifference reports whether PlantedDifference made a name.
func IsPlantedDifference(name string) bool { return strings.HasPrefix(name, plantedPrefix) }

const (
	valuePrefix     = "value "
	legacyArmSuffix = " on the legacy arm"
)

// FittedValue names the entry for a value that the legacy arm of a Goal in a store lacks, or has in another form. The
// value is given as TODO.FIELD, or as a member of the head.
func FittedValue(value string) string { return valuePrefix + value + legacyArmSuffix }

// CutFittedValue returns the value in a name that FittedValue made.
func CutFittedValue(name string) (value string, found bool) {
	rest, hasPrefix := strings.CutPrefix(name, valuePrefix)
	value, hasSuffix := strings.CutSuffix(rest, legacyArmSuffix)
	return value, hasPrefix && hasSuffix
}

const unfinishedArchivePrefix = "LoopX's unfinished archive of role "

// UnfinishedArchive names the entry for an archive that LoopX has begun, and cannot finish in another store.
func UnfinishedArchive(role string) string { return unfinishedArchivePrefix + role }

// IsUnfinishedArchive reports whether UnfinishedArchive made a name.
func IsUnfinishedArchive(name string) bool { return strings.HasPrefix(name, unfinishedArchivePrefix) }

// StoreOnlyFields names the entry for the fields that no row of that arm has.
func StoreOnlyFields(fields []string) string { return strings.Join(fields, ", ") + legacyArmSuffix }

// Summary says that LoopX did not check a Goal, and why.
func Summary(cause string) string { return "not checked: " + cause }

// WithRemark adds a remark to the cause of a Summary.
func WithRemark(cause, remark string) string { return cause + remarkSeparator + remark }

// CutCause reports whether text is a Summary of the given cause, and returns its remark, if any.
func CutCause(text, cause string) (remark string, found bool) {
	rest, found := strings.CutPrefix(text, Summary(cause))
	if !found {
		return "", false
	}
	_, remark, _ = strings.Cut(rest, remarkSeparator)
	return remark, true
}
