package versioned_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
)

type record struct {
	Schema string `json:"schema_version,omitempty"`
	Name   string `json:"name"`
}

func sealed(body string) string {
	return fmt.Sprintf("{\"body\":%s,\"sha256\":\"%x\"}\n", body, sha256.Sum256([]byte(body)))
}

func stored(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "record.json")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestEncodings(t *testing.T) {
	for encoding, want := range map[versioned.Encoding]string{
		versioned.Indented:  "{\n  \"schema_version\": \"thing_v2\",\n  \"name\": \"shop\"\n}\n",
		versioned.Canonical: `{"name":"shop","schema_version":"thing_v2"}` + "\n",
		versioned.Sealed:    sealed(`{"name":"shop","schema_version":"thing_v2"}`),
	} {
		format, path := versioned.Format{Schema: "thing_v2", Encoding: encoding}, filepath.Join(t.TempDir(), "new", "record.json")
		var got record
		if err := format.Read(path, &got); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("reading a missing file: %v", err)
		}
		if err := errors.Join(format.Write(path, record{"thing_v2", "shop"}), format.Read(path, &got)); err != nil {
			t.Fatal(err)
		}
		if text, _ := os.ReadFile(path); string(text) != want || got.Name != "shop" {
			t.Errorf("stored %q and read %+v, want %q", text, got, want)
		}
	}
}

func TestOnlyNewerRecordsAreProtected(t *testing.T) {
	plain := versioned.Format{Schema: "thing_v2", Older: []string{"", "thing_v1"}}
	strict := versioned.Format{Schema: "thing_v2", Encoding: versioned.Sealed}
	numbered := versioned.Format{Schema: "thing_v2", Older: []string{""}, Numbered: true}
	for _, c := range []struct {
		name       string
		format     versioned.Format
		text, want string
	}{
		{"older", plain, `{"schema_version":"thing_v1"}`, "opens"},
		{"unversioned", plain, `{"name":"shop"}`, "opens"},
		{"newer", plain, `{"schema_version":"thing_v3","name":7}`, "newer"},
		{"newer by two digits", plain, `{"schema_version":"thing_v10"}`, "newer"},
		{"another format", plain, `{"schema_version":"other_v3"}`, "damaged"},
		{"torn", plain, `{"schema_version":"thing_v2","na`, "damaged"},
		{"empty", plain, ``, "damaged"},
		{"wrong type", plain, `{"schema_version":"thing_v2","name":7}`, "damaged"},
		{"sealed, newer", strict, sealed(`{"added":1,"schema_version":"thing_v3"}`), "newer"},
		{"sealed, unversioned", strict, sealed(`{"name":"shop"}`), "damaged"},
		{"sealed, version damaged", strict, strings.Replace(sealed(`{"name":"shop","schema_version":"thing_v2"}`), "v2", "v3", 1), "damaged"},
		{"sealed, unknown key", strict, sealed(`{"added":1,"name":"shop","schema_version":"thing_v2"}`), "damaged"},
		{"sealed, keys unsorted", strict, sealed(`{"schema_version":"thing_v2","name":"shop"}`), "damaged"},
		{"numbered", numbered, `{"version":2}`, "opens"},
		{"numbered, newer", numbered, `{"version":3}`, "newer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := stored(t, c.text)
			if got := outcome(c.format.Read(path, new(record))); got != c.want {
				t.Errorf("reading: %s, want %s", got, c.want)
			}
			written, removed := c.format.Write(path, record{"thing_v2", "blog"}), c.format.Remove(path)
			text, err := os.ReadFile(path)
			if c.want == "newer" && (outcome(written) != "newer" || outcome(removed) != "newer" || string(text) != c.text) {
				t.Errorf("writing: %v; removing: %v; the file has %q", written, removed, text)
			}
			if c.want != "newer" && (written != nil || removed != nil || !errors.Is(err, fs.ErrNotExist)) {
				t.Errorf("writing: %v; removing: %v; reading afterwards: %v", written, removed, err)
			}
		})
	}
}

func outcome(err error) string {
	switch {
	case err == nil:
		return "opens"
	case errors.As(err, new(*versioned.NewerError)):
		return "newer"
	case errors.As(err, new(*versioned.TamperedError)):
		return "damaged"
	}
	return err.Error()
}
