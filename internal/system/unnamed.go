package system

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
)

func createAndUnlink(dir string) (*os.File, error) {
	path := filepath.Join(dir, ".loopx-migrate.tmp-"+rand.Text())
	file, err := OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := Remove(path); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
