package cutover

import (
	"bytes"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx/validation"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A store has only the digest of a Todo's validation command. In Markdown files the command is in the Todo's row,
// which becomes a mere display. The commands in this file need no hold: LoopX could already run them on this host.

// installImportedValidations declares the commands of the rows that migration m has imported.
func (f *Flow) installImportedValidations(m *manifest.Manifest) error {
	commands, err := f.readImportedValidations(m)
	if err != nil {
		return err
	}
	return f.installValidations(commands)
}

func (f *Flow) installValidations(commands []validation.Command) error {
	for _, c := range commands {
		if err := validation.Install(f.Place, c); err != nil {
			return err
		}
	}
	return nil
}

// readImportedValidations returns the commands in the original state file that migration m saved, if it saved one.
func (f *Flow) readImportedValidations(m *manifest.Manifest) ([]validation.Command, error) {
	if m == nil || m.Kept == nil {
		return nil, nil
	}
	text, err := system.ReadFile(filepath.Join(f.Place.Root(), filepath.FromSlash(m.Kept.Where)))
	if err != nil {
		return nil, err
	}
	if authority.DigestOf(text) != m.Kept.SHA256 {
		return nil, legacy.ErrKept
	}
	kept, err := legacy.DecodeKept(text)
	if err != nil || !bytes.Contains(kept.Files.State, []byte("validation")) {
		return nil, err
	}
	return validation.InRows(kept.Files.State), nil
}

// recoverValidations returns the commands that a head needs, as far as this host's migrations have saved them.
// Releases up to 0.6.0 did not declare them.
func (f *Flow) recoverValidations(seen Seen, projection authority.Canonical) (recovered []validation.Command) {
	saved, _ := f.readImportedValidations(seen.Snapshot.Manifest) // a damaged original leaves the command missing
	for _, id := range seen.closedIDs {
		if closed, err := f.Folder.LoadClosed(id); err == nil {
			commands, _ := f.readImportedValidations(closed.Manifest)
			saved = append(saved, commands...)
		}
	}
	byDigest := map[string]validation.Command{}
	for _, c := range saved {
		byDigest[c.Digest()] = c
	}
	for _, need := range validation.Needs(projection) {
		if c, found := byDigest[need.Digest]; found {
			recovered = append(recovered, c)
		}
	}
	return recovered
}

// renderWithRecoveredValidations renders the Todo sections as if the recovered commands were installed.
func (d *rendering) renderWithRecoveredValidations(f *Flow, seen Seen) error {
	declared := map[string]bool{}
	for _, v := range d.before.Declarations() {
		declared[v.Digest()] = true
	}
	d.recovered = slices.DeleteFunc(f.recoverValidations(seen, d.head.Projection), func(c validation.Command) bool {
		return declared[c.Digest()]
	})
	for _, c := range d.recovered {
		declaration, err := validation.Declaration(f.Place.GoalID(), c)
		if err != nil {
			return err
		}
		d.before.Validations = append(d.before.Validations, declaration)
	}
	return d.renderTodoSections(f.Goal())
}
