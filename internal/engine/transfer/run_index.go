package transfer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// The run index has a row for each run and operator gate. LoopX orders the rows by their timestamps, so two
// indexes can be merged.

func runIndexOf(f *cutover.Flow) string {
	return filepath.Join(hostPath(f, parts.Runs), backup.RunIndex)
}

// repointRunIndex rewrites the paths in the staged run index to those of this host.
func (x *restore) repointRunIndex() error {
	index, runs := filepath.Join(x.stage.Path(parts.Runs), backup.RunIndex), hostPath(x.f, parts.Runs)
	if !pathname.Exists(index) {
		return nil
	}
	err := atomicfile.ReplaceFrom(index, 0o600, func(out io.Writer) error {
		return eachLine(index, func(row []byte) error { return writeRow(out, repointRow(row, runs)) })
	})
	if errors.Is(err, bufio.ErrTooLong) { // LoopX's rows have only a few kilobytes
		return failure.Refuse(failure.KindRefused, "backup_invalid", "a row of the run history's index.jsonl exceeds %s", system.MiB(system.MaxState))
	}
	return err
}

func writeRow(out io.Writer, row []byte) error {
	_, err := out.Write(append(slices.Clip(row), '\n'))
	return err
}

// repointRow rewrites the file paths in a row of the run index to point into the folder runs. It keeps only the
// base name of each path, so that a row cannot make LoopX read a file elsewhere.
func repointRow(line []byte, runs string) (row []byte) {
	done := 0
	for at, value := range scanJSONValues(line, func(key string) bool { return key == "json_path" || key == "markdown_path" }) {
		var old string
		if json.Unmarshal(value, &old) != nil || old == "" {
			continue
		}
		if now := filepath.Join(runs, path.Base(path.Clean("/"+strings.ReplaceAll(old, `\`, "/")))); now != old {
			row, done = slices.Concat(row, line[done:at], registry.Quote(now)), at+len(value)
		}
	}
	return append(row, line[done:]...)
}

// planRunIndexMerge plans to merge the run indexes if this host's index lacks a row.
func (x *restore) planRunIndexMerge(index stagedFile) error {
	here, lacking, gates, err := countRunIndexRows(index)
	if lacking > 0 {
		x.recordMissingPart(index.part.Name)
	}
	if gates > 0 && len(here) > 0 {
		x.warnings = append(x.warnings, "this host recorded runs while it lacked "+human.Count(gates, "operator gate")+
			"; LoopX follows the newest run, so repeat loopx operator-gate if a gate still applies")
	}
	return err
}

// countRunIndexRows counts each row of this host's index, the staged rows that it lacks, and the operator gates among
// those.
func countRunIndexRows(index stagedFile) (here map[authority.Digest]int, lacking, gates int, err error) {
	here = map[authority.Digest]int{}
	err = errors.Join(eachLine(index.target, func(row []byte) error {
		here[index.rowDigest(row)]++
		return nil
	}), eachLine(index.staged, func(row []byte) error {
		if here[index.rowDigest(row)] == 0 && len(bytes.TrimSpace(row)) > 0 {
			lacking++
			if bytes.Contains(row, []byte(`"operator_gate":`)) {
				gates++
			}
		}
		return nil
	}))
	return here, lacking, gates, err
}

// rowDigest returns a digest of a row that does not depend on the path of the runtime root.
func (index stagedFile) rowDigest(row []byte) authority.Digest {
	return authority.DigestOf(repointRow(row, filepath.Dir(index.target)))
}

// mergeRunIndex adds the missing staged rows to this host's index. The backup's rows come first, because a later
// row of one run, such as a reward, overrides the earlier ones.
func mergeRunIndex(index stagedFile) error {
	left, lacking, _, err := countRunIndexRows(index)
	if err != nil || lacking == 0 {
		return err
	}
	return atomicfile.ReplaceFrom(index.target, 0o600, func(out io.Writer) error {
		copyRows := func(from string, writeUnknown bool) error {
			return eachLine(from, func(row []byte) error {
				digest := index.rowDigest(row)
				if n, known := left[digest]; known && n > 0 {
					left[digest]--
				} else if known || !writeUnknown {
					return nil
				}
				return writeRow(out, row)
			})
		}
		return errors.Join(copyRows(index.staged, true), copyRows(index.target, false))
	})
}

// withInstallLocks runs do under LoopX's locks, including those of the run index. LoopX takes the index's locks in
// this order, and before any other.
func withInstallLocks(ctx context.Context, f *cutover.Flow, stateFile string, do func() error) (err error) {
	if index := runIndexOf(f); isFolder(filepath.Dir(index)) {
		kernel, failed := lockfile.AcquireKernel(ctx, index, f.LockWait, "loopx-migrate "+CommandRestore)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, kernel.Release()) }()
		marker, failed := lockfile.AcquireMarker(ctx, index, f.LockWait)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, marker.Release()) }()
	}
	return withLoopXLocks(ctx, f, stateFile, CommandRestore, do)
}
