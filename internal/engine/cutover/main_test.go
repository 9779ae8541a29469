package cutover_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// TestMain also serves as the process of startWriterProcess.
func TestMain(m *testing.M) {
	if root := os.Getenv("LM_WRITER_ROOT"); root != "" {
		if err := writeUntilClosed(root); err != nil {
			fmt.Println("died", err)
			os.Exit(1)
		}
		return
	}
	if kind := os.Getenv("LM_FILES_WRITER"); kind != "" {
		if err := writeMarkdownUntilClosed(kind, os.Getenv("LM_FILES_ROOT"), os.Getenv("LM_FILES_STATE")); err != nil {
			fmt.Println("died", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(pgtest.Main(m))
}
