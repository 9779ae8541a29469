// Command crosscheck type-checks packages for another system without building them. Run it in the module's root:
//
//	go run ./internal/test/platformtest/crosscheck -for darwin/arm64 -tests ./...
package main

import (
	"flag"
	"log"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/typecheck"
)

func main() {
	platform := flag.String("for", "", "the `SYSTEM/ARCHITECTURE`")
	tags := flag.String("tags", "", "build tags, separated by commas")
	tests := flag.Bool("tests", false, "check the tests too")
	flag.Parse()
	log.SetFlags(0)
	system, architecture, found := strings.Cut(*platform, "/")
	if !found {
		log.Fatal("-for needs a system and an architecture, such as windows/amd64")
	}
	config := packages.Config{
		Env:        append(os.Environ(), "GOOS="+system, "GOARCH="+architecture, "CGO_ENABLED=0"),
		BuildFlags: []string{"-tags=" + *tags},
		Tests:      *tests,
	}
	if _, err := typecheck.Load(config, flag.Args()...); err != nil {
		log.Fatal("The source does not compile for ", *platform, ":\n", err)
	}
}
