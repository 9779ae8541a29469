//go:build unix

package e2e

import (
	"database/sql"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// WriteFile writes a file, and creates its folders.
func WriteFile(t testing.TB, path string, text []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// readManual returns a page, or one section: PAGE#Heading.
func readManual(t *testing.T, section string) string {
	t.Helper()
	page, heading, _ := strings.Cut(section, "#")
	content, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(content), "\\\n", " ")
	if heading != "" {
		_, text, _ = strings.Cut(text, "# "+heading+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
	}
	return text
}

// ShownCommands returns the loopx-migrate commands of a page or section.
func ShownCommands(t *testing.T, section string) (commands []string) {
	t.Helper()
	statusScreen := regexp.MustCompile("(?s)```text\nFROZEN .*?```") // its commands are alternatives in that state
	text := statusScreen.ReplaceAllString(readManual(t, section), "")
	for _, match := range regexp.MustCompile(`(?m)^(?: *\$ |    )(loopx-migrate [a-z-].*)$`).FindAllStringSubmatch(text, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

// DatabaseCopy opens a copy of a database: a reader leaves files behind.
func DatabaseCopy(t testing.TB, path string) *sql.DB {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "copy.sqlite")
	for _, suffix := range []string{"", "-wal"} {
		if text, err := os.ReadFile(path + suffix); err == nil {
			if err := os.WriteFile(copied+suffix, text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	db, err := sql.Open("sqlite", copied)
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// DatabaseOperations returns the operation ids of a SQLite store, in cursor order.
func DatabaseOperations(t testing.TB, path string) []string {
	db := DatabaseCopy(t, path)
	defer db.Close()
	rows, err := db.Query("select cursor, operation_id from commits order by cursor")
	if err != nil {
		return nil // a candidate without a schema yet
	}
	defer rows.Close()
	var ids []string
	for rows.Next() {
		var cursor int
		var id string
		if err := rows.Scan(&cursor, &id); err != nil || cursor != len(ids)+1 {
			t.Fatalf("%s: row %d has cursor %d, %v", filepath.Base(path), len(ids)+1, cursor, err)
		}
		ids = append(ids, id)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return ids
}

// ContentOf reads a file that must exist.
func ContentOf(t testing.TB, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// CodeBlocks returns the fenced blocks of a language in a Markdown file.
func CodeBlocks(t *testing.T, path, language string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, part := range strings.Split(string(text), "```"+language+"\n")[1:] {
		body, _, closed := strings.Cut(part, "```")
		if !closed {
			t.Fatalf("%s: a block of %s has no end", path, language)
		}
		found = append(found, body)
	}
	return found
}
