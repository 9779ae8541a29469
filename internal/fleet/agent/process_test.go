package agent

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// Variables with which this binary is something else than a test.
const (
	gateFolder    = "AGENT_TEST_GATE" // loopx-migrate, which waits while the Goal is frozen until this folder has a file "go"
	gateProgram   = "AGENT_TEST_PROGRAM"
	agentURL      = "AGENT_TEST_URL" // an agent, for the fleet with this database
	agentFolder   = "AGENT_TEST_FOLDER"
	agentRegistry = "AGENT_TEST_REGISTRY"
)

// alone is an agent in a process of its own, which a test can kill.
func alone() int {
	err := Run(context.Background(), Settings{
		Registries: map[string]string{"harbour": os.Getenv(agentRegistry)}, Program: os.Args[0], Slots: 2, Folder: os.Getenv(agentFolder),
		Log: slog.New(slog.DiscardHandler),
	}, opening(os.Getenv(agentURL)))
	fmt.Fprintln(os.Stderr, err)
	return 1
}

// gate becomes loopx-migrate. That calls itself by the name that it was given, so the writer whose try has
// to fail comes here too: a moment at which the Goal is frozen.
func gate(folder string) int {
	args := os.Args
	if slices.Contains(args, "probe-writer") {
		fmt.Println() // it is ready, and tries when it is told to
		if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
			return 99
		}
		if err := os.WriteFile(filepath.Join(folder, "frozen"), nil, 0o600); err != nil {
			return 99
		}
		for !there(filepath.Join(folder, "go")) {
			if !there(folder) {
				return 99 // the test is over
			}
			time.Sleep(10 * time.Millisecond)
		}
		args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "--on-input" })
	}
	fmt.Fprintln(os.Stderr, syscall.Exec(os.Getenv(gateProgram), args, os.Environ()))
	return 99
}
