package transfer

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The sources in --take SOURCE[:PART]. A source can also be the id of an earlier restore, which means its
// quarantine.
const (
	takeBackup = "backup"
	takeHost   = "host"
)

// TakeHistory is the value of --take that replaces a healthy store by the backup's. Unlike the other parts, the history
// is taken only by name.
const TakeHistory = takeBackup + ":history"

var restoreID = regexp.MustCompile(`^restore-[0-9a-f]{16}$`)

// takeChoices holds the parsed values of --take.
type takeChoices struct {
	history bool
	sources map[string]string // by part; "" stands for every part that is not named
	// quarantines are the ids of the earlier restores whose quarantined parts are all requested.
	quarantines []string
	// quarantined has the paths of the versions that come from a quarantine, by part.
	quarantined map[string]string
	known       map[string]bool // the keys of sources that match an existing part
}

func parseChoices(values []string) (takeChoices, error) {
	c := takeChoices{sources: map[string]string{}, quarantined: map[string]string{}, known: map[string]bool{"": true}}
	for _, value := range values {
		source, part, named := strings.Cut(value, ":")
		switch other, twice := c.sources[toValidUTF8(part)]; {
		case value == TakeHistory:
			c.history = true
		case source != takeBackup && source != takeHost && !restoreID.MatchString(source), named && part == "":
			return c, failure.Refuse(failure.KindUsage, "flag_value", "--take is %q and must be backup, host or restore-ID, alone or followed by :PART", value)
		case !named && restoreID.MatchString(source):
			c.quarantines = append(c.quarantines, source)
		case twice && other != source:
			return c, failure.Refuse(failure.KindUsage, "flags_exclude", "--take asks for both %s and %s", other, value)
		default:
			c.sources[toValidUTF8(part)] = source
		}
	}
	return c, nil
}

// toValidUTF8 replaces the invalid bytes in a name as JSON encoding does, so that it matches the name in a stored
// record.
func toValidUTF8(name string) string { return string([]rune(name)) }

// sourceOf returns the version that the user has chosen for a part, or "".
func (c *takeChoices) sourceOf(name string) string {
	if source, named := c.sources[name]; named {
		c.known[name] = true
		return source
	}
	return c.sources[""]
}

// checkAllKnown refuses a --take value for a part that the Goal does not have, so that a typing error is not
// silently ignored.
func (c *takeChoices) checkAllKnown() error {
	for _, name := range slices.Sorted(maps.Keys(c.sources)) {
		if !c.known[name] {
			return failure.Refuse(failure.KindUsage, "flag_value", "--take names %q, which is no part in the backup; the preview without --take lists the parts that differ", name)
		}
	}
	return nil
}

// eachQuarantinedVersion visits this host's versions in a restore's quarantine folder dir. name is the part's name in
// --take, and rel is its path relative to dir.
func eachQuarantinedVersion(dir, stateFile string, visit func(name, rel, file string) error) error {
	names := map[string]string{filepath.Base(stateFile): nameProse, entryFile: nameEntry, projectRecordFile: nameProjectRecord}
	return filepath.WalkDir(dir, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		rel := filepath.ToSlash(file[len(dir)+1:])
		switch top, _, _ := strings.Cut(rel, "/"); {
		case names[rel] != "":
			return visit(names[rel], rel, file)
		case top == baseNames[parts.Root], top == baseNames[parts.Project], top == instructionsFolder:
			return visit(toValidUTF8(rel), rel, file)
		}
		return nil
	})
}

// findQuarantinedVersions looks up the versions that --take requests from earlier restores, and stages those that are
// files.
func (x *restore) findQuarantinedVersions() error {
	c := &x.choices
	for _, source := range slices.Compact(slices.Concat(c.quarantines, slices.Sorted(maps.Values(c.sources)))) {
		if !restoreID.MatchString(source) {
			continue
		}
		err := eachQuarantinedVersion(x.f.Folder.Quarantine(source), x.stateFile, func(name, rel, file string) error {
			if chosen, named := c.sources[name]; named && chosen != source || !named && !slices.Contains(c.quarantines, source) {
				return nil
			}
			c.sources[name], c.quarantined[name], c.known[name] = source, file, true
			if base, rest, isFile := splitName(rel); isFile {
				return x.stageQuarantinedFile(file, filepath.Join(x.stage.Base(base), filepath.FromSlash(rest)))
			}
			return nil
		})
		if errors.Is(err, fs.ErrNotExist) {
			return failure.Refuse(failure.KindRefused, "file_missing", "this host's quarantine has no %s; prune may have removed it", source).
				WithRemedy("give --take backup or --take host instead")
		} else if err != nil {
			return err
		}
	}
	for name, source := range c.sources {
		if restoreID.MatchString(source) && c.quarantined[name] == "" {
			return failure.Refuse(failure.KindUsage, "flag_value", "the quarantine of %s has no part %q", source, name)
		}
	}
	return nil
}

// stageQuarantinedFile copies a quarantined file into the stage, replacing the backup's version and any staged
// file that blocks its path.
func (x *restore) stageQuarantinedFile(from, staged string) error {
	for dir := filepath.Dir(staged); pathname.Within(dir, x.stage.Dir); dir = filepath.Dir(dir) {
		if pathname.Exists(dir) && !isFolder(dir) {
			return errors.Join(removeIfExists(dir), copyFile(from, staged))
		}
	}
	return errors.Join(faultio.RemoveAll(staged), copyFile(from, staged))
}

// quarantinedOrBackupVersion is the quarantined version of a part if --take asks for that, and otherwise the backup's.
func (x *restore) quarantinedOrBackupVersion(name string, ofBackup []byte) ([]byte, error) {
	if file := x.choices.quarantined[name]; file != "" {
		return system.ReadAtMost(file, system.MaxState)
	}
	return ofBackup, nil
}

// factOtherVersions is the result fact of a restore that chose between versions. OtherVersions reads it.
const factOtherVersions = "other_versions"

// takeValuesToReverseChoices returns the values of --take that would reverse each choice of this restore.
func (x *restore) takeValuesToReverseChoices() (values []string) {
	const mostNamed = 8
	add := func(source string, names []string) {
		if len(names) > mostNamed {
			values, names = append(values, source), nil
		}
		for _, name := range names {
			values = append(values, source+":"+name)
		}
	}
	add(takeBackup, x.partNamesWithOutcome(kept, extended))
	add(x.id, x.partNamesWithOutcome(replaced, removed))
	return values
}

// reportChoices adds the notes on differing parts and the warnings to a result.
func (x *restore) reportChoices(result cutover.Result) cutover.Result {
	if len(x.notRestored) > 0 {
		result.Facts[FactNotRestored] = strings.Join(x.notRestored, ", ")
	}
	result.Notes = slices.Concat(x.differenceNotes(false), x.warningNotes(), x.laterCommitsNotes(), result.Notes)
	return result
}

// OtherVersions removes from the facts of a restore the values of Request.Take that reverse its choices, and returns them.
func OtherVersions(facts map[string]string) (take []string) {
	_ = json.Unmarshal([]byte(facts[factOtherVersions]), &take) // most restores lack this fact
	delete(facts, factOtherVersions)
	return take
}

// baseNames are the prefixes of a file's name in --take, in a record and in the quarantine.
var baseNames = map[parts.Base]string{parts.Root: "runtime-root", parts.Project: "project"}

func joinName(base parts.Base, elements ...string) string {
	return path.Join(baseNames[base], filepath.ToSlash(filepath.Join(elements...)))
}

func splitName(name string) (base parts.Base, rest string, isFile bool) {
	for base, top := range baseNames {
		if rest, is := strings.CutPrefix(name, top+"/"); is {
			return base, rest, true
		}
	}
	return 0, "", false
}
