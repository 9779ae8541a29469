package rehearsal

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Program is LoopX's own command line. It works on copies of the arms.
type Program struct {
	Path string
	// Registry is the source's: the Goal's entry in it is what the copy is registered by.
	Registry string
	// Search is the PATH of its processes, on which LoopX looks for Node.js. Of the rest of
	// this process's environment they get only what Python needs to find its packages.
	Search string
	// Patience is how long one command may take, a minute where it is zero.
	Patience time.Duration
}

// session is the program set up to work on a copy and to know of nothing else.
type session struct {
	*loopx.Session
	at         copied
	registered loopx.Goal
}

// notUsable refuses a program that cannot say what it makes of the Goal.
func notUsable(why string, err error) error {
	return &hold.Refusal{Kind: hold.KindRefused, Reason: loopx.NotUsable, Err: err,
		Sentence: "the program that --loopx names cannot be used: " + why}
}

func unanswered(err error) error {
	if run, is := errors.AsType[*loopx.RunError](err); is {
		return notUsable(run.Why, run.Err)
	}
	return err
}

// install sets the program up for a copy. The caller closes the session.
func (p Program) install(at copied, source []byte, agents []string) (*session, error) {
	registered, err := loopx.Copy{Project: filepath.Join(at.dir, "project"), Place: at.place, EventLogs: at.registration.EventLogs, Agents: agents}.Register(source)
	if err != nil {
		return nil, err
	}
	// LoopX binds this file to the path of the source's runtime root, and would refuse every write to the copy.
	if err := system.RemoveAll(filepath.Join(at.place.ShadowManagement(), "state.json")); err != nil {
		return nil, err
	}
	s, err := loopx.NewSession(p.Path, p.Patience, nil)
	if err != nil {
		return nil, err
	}
	s.Isolate(p.Search)
	return &session{s, at, registered}, nil
}

// goal runs a command of LoopX on the copy: group, verb and flags. A refusal is an answer.
func (s *session) goal(ctx context.Context, words ...string) (loopx.Reply, error) {
	reply, err := s.Run(ctx, s.registered, words...)
	return reply, unanswered(err)
}

func (s *session) version(ctx context.Context) (string, error) {
	release, err := s.Version(ctx)
	return string(release), unanswered(err)
}
