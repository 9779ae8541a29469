package screen

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Raw puts a terminal into raw mode until restore is called: each key, including Ctrl-C, is delivered at once
// and without echo. It does nothing if in is not a file.
func Raw(in io.Reader) (restore func(), err error) {
	file, is := in.(*os.File)
	if !is {
		return func() {}, nil
	}
	before, err := term.MakeRaw(int(file.Fd()))
	return func() { _ = term.Restore(int(file.Fd()), before) }, err // that fails only if the terminal is gone
}
