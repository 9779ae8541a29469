//go:build torture && faultinject

package main

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/crashtest"
)

func TestTorture(t *testing.T) { crashtest.TestTorture(t) }
