package main

import (
	"fmt"
	"os"

	"github.com/urfave/cli/v2"
)

// Laid over a program's source, this prints its commands and flags, hidden ones included.
func init() {
	var list func(path string, flags []cli.Flag, commands []*cli.Command)
	list = func(path string, flags []cli.Flag, commands []*cli.Command) {
		fmt.Println(path)
		for _, flag := range flags {
			for _, name := range flag.Names() {
				fmt.Printf("%s --%s value=%t\n", path, name, flag.(cli.DocGenerationFlag).TakesValue())
			}
		}
		for _, command := range commands {
			for _, name := range command.Names() {
				list(path+" "+name, append(flags[:len(flags):len(flags)], command.Flags...), command.Subcommands)
			}
		}
	}
	app := new(env).app()
	list(app.Name, app.Flags, app.Commands)
	os.Exit(0)
}
