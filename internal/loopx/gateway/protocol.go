package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// request is one parsed call. It is parsed with package canonical, because encoding/json would replace the lone
// surrogates that JavaScript strings can hold.
type request struct {
	method, root, goal, tenant string
	identity                   authority.Identity
	arguments                  canonical.Map
}

func parseRequest(line []byte) (request, error) {
	const invalid = "gateway_request_invalid"
	value, err := canonical.Append(nil, line)
	if err != nil || canonical.Kind(value) != canonical.Object {
		return request{}, failedCallError(invalid, "the request is not a JSON object")
	}
	m := canonical.MapOf(value)
	if string(m["protocol"]) != "1" || !slices.Contains([]string{"identity", "load", "receipt", "scan", "commit", "describe", "check", "validations", methodRegister}, m.Text("method")) {
		return request{}, failedCallError(invalid, "unknown protocol or method; use the same release of loopx-migrate for agents and gateway")
	}
	for _, name := range []string{"expected_provider_revision", "after_cursor"} {
		if m[name] != nil && string(m[name]) != "null" && m.Text(name) == "" {
			return request{}, failedCallError(invalid, "%s must be null or a non-empty string", name)
		}
	}
	return request{method: m.Text("method"), root: m.Text("runtime_root"), goal: m.Text("goal_id"), tenant: m.Text("tenant_id"),
		identity: authority.Identity(m.Text("store_identity")), arguments: m}, nil
}

// object is a JSON object under construction: its closing brace is missing.
type object []byte

func newReply(status string) object { return object("{").text("status", status) }

func (o object) raw(name string, value []byte) object {
	if len(o) > 1 {
		o = append(o, ',')
	}
	return append(append(canonical.AppendString(o, name), ':'), value...)
}

// text adds a string, or null for the empty one.
func (o object) text(name, value string) object {
	if value == "" {
		return o.raw(name, []byte("null"))
	}
	return o.raw(name, canonical.AppendString(nil, value))
}

func (o object) cursor(name string, c authority.Cursor) object {
	if c == 0 {
		return o.text(name, "")
	}
	return o.text(name, c.String())
}

func (o object) withPosition(c authority.Cursor, r authority.Revision) object {
	return o.cursor("cursor", c).text("provider_revision", string(r))
}

func send(out io.Writer, o object) error {
	_, err := out.Write(append(o, "}\n"...))
	return err
}

// failedCallError returns the error of a call that failed without writing anything.
func failedCallError(reason authority.Reason, format string, args ...any) *authority.Error {
	return &authority.Error{Class: authority.ClassFailed, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// sendError answers with an error and logs it.
func (s *server) sendError(out io.Writer, r request, err error) error {
	answer, e := errorReply(r, err)
	if e != nil && e.Reason != errFrozen.Reason { // waiting agents ask several times a second
		s.Log.Warn("call failed", "method", r.method, "goal", fmt.Sprintf("%.200s", r.goal), "code", e.Reason, "reason", errorText(e))
	}
	return send(out, answer)
}

// errorReply converts an error to an answer in the format of LoopX's store interface. e is nil for the two ordinary
// answers, "conflict" and "missing".
func errorReply(r request, err error) (answer object, e *authority.Error) {
	e, is := errors.AsType[*authority.Error](err)
	if !is {
		refusal := failure.AsRefusal(err)
		e = failedCallError(authority.Reason(refusal.Reason), "%s", refusal.Sentence)
	}
	class := e.Class
	switch {
	case class == authority.ClassConflict:
		return newReply("conflict").text("conflict_kind", string(e.Reason)).
			text("current_provider_revision", string(e.Current.Revision)).cursor("current_cursor", e.Current.Cursor), nil
	case r.method == "commit" && class != authority.ClassAmbiguous:
		class = authority.ClassFailed
	case class == authority.ClassMissing:
		return newReply("missing"), nil
	}
	return newReply(string(class)).text("reason_code", string(e.Reason)).text("reason", errorText(e)), e
}

func errorText(e *authority.Error) string {
	text := cmp.Or(e.Detail, string(e.Reason))
	if cause := diagnosis.Of(e); cause.Condition != "" {
		if text == cause.What {
			return cause.Error()
		}
		return text + ": " + cause.Error()
	}
	if e.Err != nil {
		text += ": " + failure.FirstLine(e.Err) // a store's error messages contain no passwords or Todo text
	}
	return text
}
