package screen

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Raw has a terminal pass on each key at once and without echo, Ctrl-C included, until restore is
// called. It does nothing to another kind of reader.
func Raw(in io.Reader) (restore func(), err error) {
	file, is := in.(*os.File)
	if !is {
		return func() {}, nil
	}
	before, err := term.MakeRaw(int(file.Fd()))
	return func() { _ = term.Restore(int(file.Fd()), before) }, err // that fails only if the terminal is gone
}
