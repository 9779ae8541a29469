// Package demo runs a fleet on one machine, with a private PostgreSQL server and a folder of disposable Goals and an
// agent for each simulated host.
package demo

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Operator is the role of the person who moves the Goals.
const Operator = "loopx_fleet_demo"

// Site is a simulated fleet in a temporary folder.
type Site struct {
	Dir     string
	Program string // loopx-fleet
	Server  *pgserver.Cluster
	Hosts   []*Host
	Log     io.Writer // receives the logs of the agents and the server
	page    *process
}

// Host is a simulated host.
type Host struct {
	Name       string
	Registries []string // paths of its registry files
	// Port is the port at which the host reaches PostgreSQL; 0 means the server's own. Flags are extra flags for
	// its agent.
	Port  int
	Flags []string
	site  *Site
	agent *process
}

// New creates a site with the named hosts and their roles. The caller must close it, even after an error.
func New(ctx context.Context, program string, hosts ...string) (*Site, error) {
	s := &Site{Program: program, Log: io.Discard}
	programs := pgserver.Programs()
	if programs == "" {
		return s, failure.Refuse(failure.KindUnreachable, "server_programs_missing",
			"no PostgreSQL server programs were found (Debian: apt-get install postgresql; elsewhere: conda-forge's postgresql); nothing was changed")
	}
	var err error
	if s.Dir, err = os.MkdirTemp("", "loopx-fleet-demo-"); err != nil {
		return s, err
	}
	if s.Server, err = pgserver.New(programs); err != nil {
		return s, err
	}
	if _, _, err := ledger.Install(ctx, s.Server.IsolatedURL("postgres", pgserver.Admin)); err != nil {
		return s, err
	}
	l, err := ledger.Open(ctx, s.Server.IsolatedURL("postgres", pgserver.Admin))
	if err != nil {
		return s, err
	}
	defer l.Close()
	if _, err := l.Pool.Exec(ctx, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'; GRANT loopx_fleet_operator TO %[1]s", Operator, s.Server.Password)); err != nil {
		return s, err
	}
	for _, name := range hosts {
		h := &Host{Name: name, site: s}
		s.Hosts = append(s.Hosts, h)
		if _, err := l.Pool.Exec(ctx, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'", h.role(), s.Server.Password)); err != nil {
			return s, err
		}
		if err := l.AddHost(ctx, name, h.role()); err != nil {
			return s, err
		}
	}
	return s, nil
}

// URL returns the loopback address of the fleet's database for a role. The processes that the site starts get the
// password from their environment.
func (s *Site) URL(role string) string { return databaseURL(role, s.Server.Port) }

func databaseURL(role string, port int) string {
	return fmt.Sprintf("postgres://%s@127.0.0.1:%d/postgres?sslmode=disable", role, port)
}

// Close ends every process and removes the folder.
func (s *Site) Close() error {
	var errs []error
	for _, h := range s.Hosts {
		h.Kill()
	}
	if s.page != nil {
		s.page.kill()
	}
	if s.Server != nil {
		errs = append(errs, s.Server.Remove())
	}
	if s.Dir != "" {
		errs = append(errs, faultio.RemoveAll(s.Dir))
	}
	return errors.Join(errs...)
}

// Lay adds a Goal to the host: a copy of a real one, with its own runtime root and registry.
func (h *Host) Lay() error {
	dir := filepath.Join(h.Dir(), fmt.Sprintf("pier-%d", len(h.Registries)+1))
	if err := faultio.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	h.Registries = append(h.Registries, filepath.Join(dir, "project", ".loopx", "registry.json"))
	return tour.UnpackTo(dir)
}

// Dir returns the host's folder.
func (h *Host) Dir() string { return filepath.Join(h.site.Dir, h.Name) }

func (h *Host) role() string {
	return "loopx_fleet_" + strings.NewReplacer("-", "_", ".", "_").Replace(h.Name)
}

// Start starts the host's agent.
func (h *Host) Start() (err error) {
	address := h.site.URL(h.role())
	if h.Port != 0 {
		address = databaseURL(h.role(), h.Port)
	}
	args := append([]string{"--database=" + address, "agent", "--state-dir=" + filepath.Join(h.Dir(), "agent")}, h.Flags...)
	for i, registry := range h.Registries {
		args = append(args, fmt.Sprintf("--registry=pier-%d=%s", i+1, registry))
	}
	h.agent, err = startProcess(h.site.command(context.Background(), args...))
	return err
}

// Kill kills the agent, as a crash would. The commands that it started keep running.
func (h *Host) Kill() {
	if h.agent != nil {
		h.agent.kill()
		h.agent = nil
	}
}

// Serve starts the server that releases waves, and returns the address of its web page.
func (s *Site) Serve() (page string, err error) {
	command := s.command(context.Background(), "--database="+s.URL(Operator), "serve", "--listen=127.0.0.1:0")
	said, write := io.Pipe()
	command.Stdout = write
	if s.page, err = startProcess(command); err != nil {
		return "", err
	}
	go func() {
		<-s.page.ended
		_ = write.Close() // it never fails
	}()
	line, err := bufio.NewReader(said).ReadString('\n')
	go func() { _, _ = io.Copy(io.Discard, said) }() // its later output is not needed
	return regexp.MustCompile(`https?://\S+`).FindString(line), err
}

// command builds a loopx-fleet command with the database password in its environment.
func (s *Site) command(ctx context.Context, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, s.Program, args...)
	// The disposable Goals do not depend on the LoopX that happens to be installed.
	command.Env = slices.Concat([]string{"LOOPX_MIGRATE_LOOPX=none"}, pgserver.Environ(), []string{"PGPASSWORD=" + s.Server.Password})
	command.Stderr = s.Log
	return command
}

// Run runs loopx-fleet as the person who moves the Goals, and returns what it prints.
func (s *Site) Run(ctx context.Context, args ...string) (string, error) {
	command := s.command(ctx, append([]string{"--database=" + s.URL(Operator)}, args...)...)
	out, err := command.Output()
	return string(out), err
}
