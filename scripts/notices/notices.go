package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// linkedPackage is a package as `go list` describes it.
type linkedPackage struct {
	Dir, Root  string
	Standard   bool
	EmbedFiles []string
	Module     *struct {
		Path, Version, Dir string
		Main               bool
	}
}

// library is a module, or Go itself.
type library struct {
	root    string
	folders map[string]bool // the folders with linked code or embedded files, and their parents up to root
}

const heading = `This program contains the following software. The source of each module is available from
its path and version, with "go mod download PATH@VERSION", and that of Go from https://go.dev/dl/.
`

func collectNotices(ctx context.Context, program string, systems []string) ([]byte, error) {
	libraries := map[string]library{}
	for _, system := range systems {
		if err := collectLibraries(ctx, program, system, libraries); err != nil {
			return nil, err
		}
	}
	text := []byte(heading)
	for _, name := range slices.Sorted(maps.Keys(libraries)) {
		own, err := libraries[name].readNotices(name)
		if err != nil {
			return nil, err
		}
		text = append(text, own...)
	}
	return text, nil
}

func runGo(ctx context.Context, system string, args ...string) ([]byte, error) {
	goos, goarch, _ := strings.Cut(system, "/")
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s for %s: %w", args[0], system, err)
	}
	return bytes.TrimSpace(out), nil
}

// collectLibraries adds to libraries those that are linked into the program on one platform.
func collectLibraries(ctx context.Context, program, system string, libraries map[string]library) error {
	toolchain, err := runGo(ctx, system, "env", "GOVERSION")
	if err != nil {
		return err
	}
	list, err := runGo(ctx, system, "list", "-deps", "-json=Dir,Root,Standard,EmbedFiles,Module", program)
	if err != nil {
		return err
	}
	for packages := json.NewDecoder(bytes.NewReader(list)); packages.More(); {
		var p linkedPackage
		if err := packages.Decode(&p); err != nil {
			return err
		}
		name, root := "Go "+strings.TrimPrefix(string(toolchain), "go"), p.Root
		if !p.Standard {
			if p.Module == nil || p.Module.Main {
				continue
			}
			name, root = p.Module.Path+" "+p.Module.Version, p.Module.Dir
		}
		if _, known := libraries[name]; !known {
			libraries[name] = library{root, map[string]bool{root: true}}
		}
		libraries[name].addFolder(p.Dir)
		for _, file := range p.EmbedFiles { // a font has a licence of its own
			libraries[name].addFolder(filepath.Dir(filepath.Join(p.Dir, file)))
		}
	}
	return nil
}

func (l library) addFolder(folder string) {
	for ; len(folder) > len(l.root); folder = filepath.Dir(folder) {
		l.folders[folder] = true
	}
}

var noticeFile = regexp.MustCompile(`(?i)(^|[-_.])(licen[cs]es?|unlicense|copying|copyright|notices?|patents|ofl)($|[-_.])`)

// readNotices returns the text of the library's licence files. It fails if there is none, because the library
// could then not be distributed.
func (l library) readNotices(name string) (text []byte, err error) {
	for _, folder := range slices.Sorted(maps.Keys(l.folders)) {
		files, err := os.ReadDir(folder)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			if file.IsDir() || filepath.Ext(file.Name()) == ".go" || !noticeFile.MatchString(file.Name()) {
				continue
			}
			path := filepath.Join(folder, file.Name())
			notice, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "\n======== %s: %s\n\n%s\n", name, filepath.ToSlash(path[len(l.root)+1:]), bytes.TrimRight(notice, "\r\n"))
		}
	}
	if text == nil {
		return nil, fmt.Errorf("%s has no licence file in %s", name, l.root)
	}
	return text, nil
}
