package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Only the service knows its URL and its passwords. So status asks it, at a socket that the record of its lock names.

const runningAtSocket = "loopx-migrate gateway --socket="

// ErrServiceSilent means that a running service has no socket for this process.
var ErrServiceSilent = errors.New("the service cannot be asked")

// serveStatus answers this user's calls with the service's login until stop is called. socket is empty after a failure,
// which stops no host.
func (s *server) serveStatus(ctx context.Context) (socket string, stop func()) {
	socket = filepath.Join(execCommandsDir(), "service-"+rand.Text()[:10]+".sock")
	var listener net.Listener
	err := ensurePrivateDir(execCommandsDir())
	if err == nil {
		listener, err = Listen(socket)
	}
	if err != nil {
		s.Log.Warn("status cannot test the service's login", "error", err)
		return "", func() {}
	}
	config := Config{Stores: s.Stores, Server: s.Server, Root: s.Root, Timeout: s.Timeout, checking: true}
	return socket, runInBackground(ctx, func(ctx context.Context) {
		_ = Serve(ctx, listener, config) // status reports a service that cannot be asked
	})
}

// AskServiceForObstacle returns why the running service could not commit to a Goal in PostgreSQL, or "" if it could.
func AskServiceForObstacle(ctx context.Context, place authority.Place, selected fence.Selection) (string, error) {
	holder := lockfile.Running(certificatePath(place.Root(), runningName))
	socket, isNamed := strings.CutPrefix(holder.Operation, runningAtSocket)
	if !isNamed || !gatewayAdmitsUser(socket) {
		return "", ErrServiceSilent
	}
	service := newClient(socketTransport(socket), place.Root(), selected)
	identity, err := service.Identity(ctx)
	if err == nil && identity != selected.StoreIdentity {
		return "its URL names another database", nil
	}
	var report writable.Report
	if err == nil {
		report, err = service.Writability(ctx)
	}
	if report.Obstacle != nil {
		return report.Obstacle.Cause, nil
	}
	if answer, is := errors.AsType[*authority.Error](err); is && answer.Err == nil { // the service has answered
		return answer.Detail, nil
	}
	return "", err
}

// withoutLoginAdvice replaces the advice for a refused login, which only the serving host can follow.
func withoutLoginAdvice(err error) error {
	refused, is := errors.AsType[*authority.Error](err)
	if !is || !diagnosis.Of(err).Condition.RefusesClient() {
		return err
	}
	return &authority.Error{
		Class:  refused.Class,
		Reason: refused.Reason,
		Detail: "the service cannot log in to PostgreSQL; see loopx-migrate status --all on the serving host",
	}
}
