// Package config reads the defaults of the global flags from environment variables and from two configuration
// files, the machine's and the user's.
//
//	# ~/.config/loopx-migrate/config
//	registry = /srv/harbour/.loopx/registry.json
//	lock-timeout = 1m
//
// No file in the working directory is ever read: anyone who can write there could redirect a migration to
// another store.
package config

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// maxFileSize is the size limit of a configuration file, in bytes.
const maxFileSize = 64 << 10

// Setting is one value and the file that it comes from.
type Setting struct{ Value, File string }

// Error says why a configuration file cannot be used.
type Error struct{ File, Detail string }

// Error names the file and what is wrong with it.
func (e *Error) Error() string { return e.File + ": " + e.Detail }

// Files returns the paths of a program's configuration files, the machine's first.
func Files(program string) []string {
	system := "/etc"
	if runtime.GOOS == "windows" {
		system = os.Getenv("ProgramData")
	}
	var files []string
	if filepath.IsAbs(system) {
		files = append(files, filepath.Join(system, program, "config"))
	}
	if user, err := os.UserConfigDir(); err == nil && filepath.IsAbs(user) { // without a home there is no user's file
		files = append(files, filepath.Join(user, program, "config"))
	}
	return files
}

// Read reads configuration files, and skips missing ones. A later file overrides an earlier one. It refuses
// an unknown setting, and a file that another user can write.
func Read(files []string, known func(name string) bool) (map[string]Setting, error) {
	settings := map[string]Setting{}
	for _, path := range files {
		// A home that cannot be entered, or is no directory, holds no configuration for this user.
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
			continue
		}
		text, err := readTrustedFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%w (%s=%s ignores the file)", err, Variable("config"), Off)
		}
		own := map[string]Setting{}
		if err := parse(path, text, known, own); err != nil {
			return nil, err
		}
		dropOverriddenLocation(settings, func(flag string) bool { return own[flag].Value != "" })
		maps.Copy(settings, own)
	}
	return settings, nil
}

func readTrustedFile(path string) (string, error) {
	file, err := system.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	if err := checkOwnerAndMode(path, info); err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err == nil && len(text) > maxFileSize {
		return "", &Error{path, "it is larger than 64 KiB"}
	}
	return string(text), err
}

// checkOwnerAndMode refuses a file that anyone other than this user and root can change or replace.
func checkOwnerAndMode(path string, info fs.FileInfo) error {
	folder, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	for _, one := range []struct {
		name string
		info fs.FileInfo
	}{{path, info}, {filepath.Dir(path), folder}} {
		_, known := system.Of(one.info)
		switch {
		case system.Foreign(one.name, one.info):
			return &Error{path, fmt.Sprintf("%s belongs to another user, who could send your commands to another store", one.name)}
		case !known: // this platform has no Unix permission bits
		case one.info.Mode().Perm()&0o022 != 0:
			return &Error{path, fmt.Sprintf("others can write %s and could send your commands to another store: chmod go-w %s", one.name, one.name)}
		}
	}
	return nil
}

func parse(path, text string, known func(string) bool, settings map[string]Setting) error {
	if strings.Contains(text, "\x00") {
		return &Error{path, "it is not UTF-8 text: save it as UTF-8"}
	}
	lines := bufio.NewScanner(strings.NewReader(strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !found || !known(name) {
			return &Error{path, fmt.Sprintf("line %d: %q is not a setting: write a flag that every command has, as in goal-id = ID", n, name)}
		}
		value, closed := unquote(value)
		if !closed {
			return &Error{path, fmt.Sprintf("line %d: the value of %s has no closing quote, or text after it", n, name)}
		}
		if value != "" {
			settings[name] = Setting{value, path}
		}
	}
	return lines.Err()
}

// unquote removes quotes around a value and a comment after it. A backslash is literal, for Windows paths. A
// # starts a comment only between spaces, so that "ops #2" stays a value.
func unquote(value string) (text string, ok bool) {
	if value != "" && (value[0] == '"' || value[0] == '\'') {
		text, rest, closed := strings.Cut(value[1:], value[:1])
		rest = strings.TrimSpace(rest)
		return text, closed && (rest == "" || rest[0] == '#')
	}
	if at := strings.Index(strings.ReplaceAll(" "+value+" ", "\t", " "), " # "); at >= 0 {
		value = value[:at]
	}
	return strings.TrimSpace(value), true
}
