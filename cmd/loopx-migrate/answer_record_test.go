package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/advicetest"
)

// answerLogVariable names a file to which every answer of the program under test is appended, as one line of JSON.
const answerLogVariable = "TEST_ANSWER_LOG"

// exitBadAdvice is the exit status of the program under test if its answer does not pass the check.
const exitBadAdvice = 99

// runAndCheckAnswer runs a command as the program does, and then checks its answer against the rules for advice and
// the grammar of screens.
func (e *env) runAndCheckAnswer(ctx context.Context, args []string) int {
	exit := e.runWithHardTimeout(ctx, args)
	if e.finishedBy.Load() != finishedByCommand || e.outcome.Shown || e.outcome.Raw != nil {
		return exit
	}
	record, err := e.recordAnswer()
	if err == nil {
		logErr := appendToLog(os.Getenv(answerLogVariable), record)
		err = errors.Join(logErr, advicetest.Check(record), advicetest.CheckGrammar(record))
	}
	if err != nil {
		_, _ = fmt.Fprintf(e.stderr, "\nTEST HARNESS: %v\n", err) // the exit status fails the test
		return exitBadAdvice
	}
	return exit
}

func (e *env) recordAnswer() (advicetest.Record, error) {
	var output, failure, object strings.Builder
	printer := e.printer()
	printer.Stdout = &output
	printer.Stderr = &failure
	textErr := printer.Text(e.outcome.Answer)
	printer.Stdout = &object
	jsonErr := printer.JSON(e.outcome.Answer)
	record := advicetest.Record{
		Typed:   e.typed.Argv(),
		Output:  output.String(),
		Failure: failure.String(),
		JSON:    json.RawMessage(object.String()),
	}
	return record, errors.Join(textErr, jsonErr)
}

func appendToLog(path string, r advicetest.Record) error {
	if path == "" {
		return nil
	}
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if errors.Is(err, os.ErrPermission) { // the test runs the program as another user
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(log).Encode(r), log.Close())
}
