package atomicfile

import (
	"errors"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// AppendLine adds a line to a log, and flushes the file. A crash can leave part of the line, which the next call
// terminates. The caller must exclude other writers.
func AppendLine(path string, line []byte) error {
	file, err := faultio.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	if info, err := file.Stat(); err == nil && info.Size() > 0 {
		last := make([]byte, 1)
		if _, err := file.ReadAt(last, info.Size()-1); err != nil || last[0] != '\n' { // a crash left a partial line
			line = append([]byte{'\n'}, line...)
		}
	}
	_, err = file.Write(append(line, '\n'))
	return errors.Join(err, file.Sync(), file.Close())
}
