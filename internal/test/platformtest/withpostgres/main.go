// Command withpostgres runs a command with a private PostgreSQL server, which it names in LM_TEST_POSTGRES and
// PGPASSWORD. It exists because tests under Wine cannot start a server themselves.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(argv []string) error {
	if len(argv) == 0 {
		return errors.New("usage: withpostgres COMMAND [ARGUMENT]")
	}
	server, err := pgserver.New(pgserver.Programs())
	if err != nil {
		return err
	}
	command := exec.Command(argv[0], argv[1:]...)
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	command.Env = append(os.Environ(), "PGPASSWORD="+server.Password,
		fmt.Sprintf("LM_TEST_POSTGRES=postgres://%s@127.0.0.1:%d/postgres?sslmode=disable", pgserver.Admin, server.Port))
	return errors.Join(command.Run(), server.Remove())
}
