package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// answerLogVariable names a file to which every answer of the program under test is appended, as one line of JSON.
const answerLogVariable = "TEST_ANSWER_LOG"

// exitBadAdvice is the exit status of the program under test if its answer does not pass the check.
const exitBadAdvice = 99

// answerRecord is one answer in both of its forms, whichever of them the command has printed.
type answerRecord struct {
	Typed   []string // the global flags and the command, as parsed
	Output  string   // the screen on standard output
	Failure string   // the screen on standard error
	JSON    json.RawMessage
}

// scriptedAnswer is what a script reads of an answer.
type scriptedAnswer struct {
	Command  string
	Exit     int
	Reason   string `json:"reason_code"`
	Sentence string
	Next     *scriptedStep
	Ways     []scriptedStep
}

type scriptedStep struct {
	Argv  []string
	Shell string
	Need  string
	Ends  string `json:"ends_on"`
}

// steps returns the next steps. Some answers have a next command and no list.
func (a scriptedAnswer) steps() []scriptedStep {
	if len(a.Ways) == 0 && a.Next != nil {
		return []scriptedStep{*a.Next}
	}
	return a.Ways
}

// runAndCheckAnswer runs a command as the program does, and then examines its answer.
func (e *env) runAndCheckAnswer(ctx context.Context, args []string) int {
	exit := e.runWithHardTimeout(ctx, args)
	if e.finishedBy.Load() != finishedByCommand || e.answer.Shown || e.answer.Raw != nil {
		return exit
	}
	record, err := e.recordAnswer()
	if err == nil {
		err = record.appendTo(os.Getenv(answerLogVariable))
	}
	if err != nil {
		_, _ = fmt.Fprintf(e.stderr, "\nTEST HARNESS: %v\n", err) // the exit status fails the test
		return exitBadAdvice
	}
	return exit
}

func (e *env) recordAnswer() (answerRecord, error) {
	var output, failure, object strings.Builder
	printer := e.printer()
	printer.Stdout = &output
	printer.Stderr = &failure
	textErr := printer.Text(e.answer)
	printer.Stdout = &object
	jsonErr := printer.JSON(e.answer)
	record := answerRecord{
		Typed:   slices.Concat(e.typedGlobals, e.words),
		Output:  output.String(),
		Failure: failure.String(),
		JSON:    json.RawMessage(object.String()),
	}
	return record, errors.Join(textErr, jsonErr)
}

func (r answerRecord) appendTo(path string) error {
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
