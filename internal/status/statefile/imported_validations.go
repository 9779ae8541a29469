package statefile

import (
	"bytes"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A store has only the digest of a Todo's validation command. In Markdown files the command is in the Todo's row,
// which becomes a mere display. The commands in this file need no hold: LoopX could already run them on this host.

// InstallImportedValidations declares the commands of the rows that migration m has imported.
func InstallImportedValidations(env *observe.Env, m *manifest.Manifest) error {
	commands, err := readImportedValidations(env, m)
	if err != nil {
		return err
	}
	return installValidations(env, commands)
}

func installValidations(env *observe.Env, commands []validation.Command) error {
	for _, c := range commands {
		if err := validation.Install(env.Place, c); err != nil {
			return err
		}
	}
	return nil
}

// readImportedValidations returns the commands in the original state file that migration m saved, if it saved one.
func readImportedValidations(env *observe.Env, m *manifest.Manifest) ([]validation.Command, error) {
	if m == nil || m.Kept == nil {
		return nil, nil
	}
	kept, err := ReadOriginals(env.Place, m.Kept)
	if err != nil || !bytes.Contains(kept.Files.State, []byte("validation")) {
		return nil, err
	}
	return validation.InRows(kept.Files.State), nil
}

// ReadOriginals returns the Markdown files that a migration saved, or markdown.ErrKept if the copy has changed.
func ReadOriginals(place authority.Place, saved *manifest.SavedCopy) (markdown.Kept, error) {
	text, err := system.ReadFile(filepath.Join(place.Root(), filepath.FromSlash(saved.Where)))
	if err != nil {
		return markdown.Kept{}, err
	}
	if authority.DigestOf(text) != saved.SHA256 {
		return markdown.Kept{}, markdown.ErrKept
	}
	return markdown.DecodeKept(text)
}

// recoverValidations returns the commands that a head needs, as far as this host's migrations have saved them.
// Releases up to 0.6.0 did not declare them.
func recoverValidations(
	env *observe.Env,
	seen observe.State,
	projection authority.Canonical,
) (recovered []validation.Command) {
	saved, _ := readImportedValidations(env, seen.Snapshot.Manifest) // a damaged original leaves the command missing
	for _, id := range observe.ClosedMigrationIDs(seen) {
		if closed, err := env.Folder.LoadClosed(id); err == nil {
			commands, _ := readImportedValidations(env, closed.Manifest)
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
func (d *Rendering) renderWithRecoveredValidations(env *observe.Env, seen observe.State) error {
	declared := map[string]bool{}
	for _, v := range d.Before.Declarations() {
		declared[v.Digest()] = true
	}
	d.Recovered = slices.DeleteFunc(recoverValidations(env, seen, d.Head.Projection), func(c validation.Command) bool {
		return declared[c.Digest()]
	})
	for _, c := range d.Recovered {
		declaration, err := validation.Declaration(env.Place.GoalID(), c)
		if err != nil {
			return err
		}
		d.Before.Validations = append(d.Before.Validations, declaration)
	}
	return d.renderTodoSections(env.Goal())
}
