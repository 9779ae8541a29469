package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ServiceTenant is the tenant name in a selector that points to a service, as on a joined host.
const ServiceTenant = storename.ServiceTenant

const (
	linkSchema     = "loopx_migrate_service_link_v1"
	connectTimeout = 5 * time.Second
	idleTimeout    = 30 * time.Second // half the service's, so that it never closes a connection about to be reused
	// commitTimeout covers all of the service's waits together, and is shorter than the hook's own timeout.
	commitTimeout = 25 * time.Second
)

// Link holds what a joined host needs to reach its service: the address, the pinned key and the token.
type Link struct {
	header
	Endpoint
	Alias authority.Identity `json:"alias"`
	Host  string             `json:"host"` // this host's name at the service
	Token string             `json:"token"`
	// Invitation is the digest of the invitation that was used. An interrupted join is recognized by it.
	Invitation authority.Digest `json:"invitation_sha256"`
	Registry   string           `json:"registry"` // the path of LoopX's registry on this host
}

// Joined reports whether a service on another host holds the Goal.
func Joined(place authority.Place) bool {
	selected := fence.ReadSelector(place).Selection
	return selected != nil && selected.TenantID == ServiceTenant
}

// isJoiningOrLeaving reports whether a join or a leave is under way. A running gateway leaves the Goal's files alone
// meanwhile.
func isJoiningOrLeaving(place authority.Place) bool {
	operation := lockfile.Running(manifest.Open(place).OperatorLock()).Operation
	return operation == "loopx-migrate join" || operation == "loopx-migrate leave"
}

// LoadLink reads a Goal's link. It fails with fs.ErrNotExist on a host that has not joined.
func LoadLink(place authority.Place) (l Link, err error) {
	err = readRecord(place, linkName, linkSchema, &l)
	return l, err
}

// Save stores the link, readable by its owner only.
func (l Link) Save(place authority.Place) error { return l.save(place, linkName) }

func (l Link) save(place authority.Place, name string) error {
	if err := ensureSecretDir(filepath.Dir(recordPath(place, name))); err != nil {
		return err
	}
	l.header = header{linkSchema, place.GoalID()}
	return writeRecord(place, name, l)
}

// SavePending stores a link before the service knows its token, so that no interruption loses the
// token. An earlier link stays in use.
func (l Link) SavePending(place authority.Place) error { return l.save(place, pendingName) }

// PendingLink is the link of an interrupted join, or the zero value.
func PendingLink(place authority.Place) (l Link) {
	if readRecord(place, pendingName, linkSchema, &l) != nil {
		return Link{}
	}
	return l
}

// EndJoin removes the pending link.
func EndJoin(place authority.Place) error { return atomicfile.Remove(recordPath(place, pendingName)) }

// RemoveLink removes a joined host's token and what it has recorded of its service. It leaves the selector.
func RemoveLink(place authority.Place) error {
	return errors.Join(removeRecords(place, linkName, pendingName), ForgetFollowed(place), forgetLastHead(place))
}

// ForgetFollowed removes the record of what this host has installed from its service, so that Follow starts afresh.
func ForgetFollowed(place authority.Place) error {
	return removeRecords(place, decisions.RecordName, decisions.NoticesName, agentsName)
}

func removeRecords(place authority.Place, names ...string) error {
	for _, name := range names {
		if err := atomicfile.Remove(recordPath(place, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// LinkPath is the file that holds a joined host's token.
func LinkPath(place authority.Place) string { return recordPath(place, linkName) }

// Selection is the selector of the joined Goal.
func (l Link) Selection() fence.Selection {
	return fence.Selection{Provider: authority.KindPostgreSQL, GoalID: l.GoalID, TenantID: ServiceTenant, StoreIdentity: l.Alias}
}

func (l Link) client(endpoint string) *client {
	return newClient(l.newTransport(l.GoalID, endpoint, l.Token), "", l.Selection())
}

// Describe asks the service with the link's token.
func (l Link) Describe(ctx context.Context) (Description, error) {
	return l.client(endpointCall).describe(ctx, 0)
}

// Leave has the service revoke the link's token. A service of 0.4.0 refuses that.
func (l Link) Leave(ctx context.Context) error {
	_, err := l.client(endpointLeave).call(ctx, object("{").raw("protocol", []byte("1")), "left")
	return err
}

// loadJoinedLink is LoadLink for a Goal whose selector says that it was joined.
func loadJoinedLink(place authority.Place) (Link, error) {
	link, err := LoadLink(place)
	if errors.Is(err, fs.ErrNotExist) {
		return link, failedCallError("service_file_unusable", "this host has lost its token for the Goal; join again with a new invitation")
	}
	return link, err
}

var errCertificate = failedCallError("certificate_mismatch", "the service presents another certificate than the invitation named; nothing was sent to it")

// transports keep connections open, by Endpoint.
var transports sync.Map

// transport returns the endpoint's HTTP transport. It uses no proxy and no certificate authority: the pinned key
// alone identifies the service.
func (e Endpoint) transport() *http.Transport {
	t, _ := transports.LoadOrStore(e, &http.Transport{
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true,
			VerifyConnection: func(state tls.ConnectionState) error {
				if publicKeyDigest(state.PeerCertificates[0]) != e.Pin {
					return errCertificate
				}
				return nil
			}},
		TLSHandshakeTimeout: connectTimeout,
		IdleConnTimeout:     idleTimeout,
		MaxIdleConnsPerHost: maxHostCalls,
	})
	return t.(*http.Transport)
}

// post returns the body of the service's answer. After an error, sent says whether the request may have arrived.
func (e Endpoint) post(ctx context.Context, goal, endpoint, secret string, body []byte) (answer io.ReadCloser, sent bool, err error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+e.Address+"/v1/goals/"+url.PathEscape(goal)+"/"+endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, false, failedCallError("service_file_unusable", "the service's address %q is not HOST:PORT", e.Address)
	}
	r.Header.Set("Authorization", "Bearer "+secret)
	r.Header.Set("User-Agent", "") // omits the header
	r.Header.Set(timeHeader, strconv.FormatInt(time.Now().UnixMilli(), 10))
	response, err := e.transport().RoundTrip(r)
	if err == nil && response.Header.Get("Content-Type") != contentType {
		err = errors.Join(errors.New("HTTP status "+strconv.Itoa(response.StatusCode)), response.Body.Close())
	}
	switch {
	case err == nil:
		return response.Body, true, nil
	case errors.Is(err, errCertificate):
		return nil, false, errCertificate
	case ctx.Err() != nil:
		err = errTimedOut // a context error would be mistaken for this command's --timeout
	}
	e.transport().CloseIdleConnections() // they are probably broken too
	return nil, connected.Load(), e.unreachableError(err)
}

func (e Endpoint) unreachableError(cause error) error {
	return &authority.Error{Class: authority.ClassUnavailable, Reason: "gateway_unreachable", Detail: "the service at " + e.Address + " does not answer", Err: cause}
}

// postAndRead calls post and reads the whole answer. timeout limits each pause in the transfer; the whole transfer
// may take transferTimeouts times as long.
func (e Endpoint) postAndRead(ctx context.Context, goal, endpoint, secret string, body []byte, timeout time.Duration) (text []byte, sent bool, err error) {
	ctx, progress, stop := withIdleTimeout(ctx, timeout)
	defer stop()
	answer, sent, err := e.post(ctx, goal, endpoint, secret, body)
	if err != nil {
		return nil, sent, err
	}
	text, err = io.ReadAll(progressReader{http.MaxBytesReader(nil, answer, maxAnswer), progress})
	if err = errors.Join(err, answer.Close()); err == nil {
		return text, true, nil
	} else if ctx.Err() != nil {
		err = errTimedOut
	}
	return nil, true, e.unreachableError(err)
}

func (l Link) call(ctx context.Context, request canonical.Map, timeout time.Duration) (text []byte, sent bool, err error) {
	return l.postAndRead(ctx, l.GoalID, endpointCall, l.Token, request.Spell(), timeout)
}

// newTransport returns the transport with which this program's own commands call the service.
func (e Endpoint) newTransport(goal, endpoint, secret string) transport {
	return func(ctx context.Context, request []byte) ([]byte, error) {
		text, _, err := e.postAndRead(ctx, goal, endpoint, secret, request, callTimeout)
		return text, err
	}
}

// relayToService forwards an agent's call to the service. Only the identity method is answered locally: its result is
// constant, and it makes up half of all calls.
func (s *server) relayToService(ctx context.Context, out io.Writer, place authority.Place, r request) error {
	link, err := loadJoinedLink(place)
	if err != nil {
		return s.sendError(out, r, err)
	}
	s.roots.Store(place.Root(), true)
	if r.method == "describe" && r.arguments[argTurn] != nil {
		return s.confirmAgentTurn(ctx, out, place, r)
	}
	delete(r.arguments, "runtime_root")
	addSeenCommit(place, r.arguments)
	switch r.method {
	case "identity":
		return send(out, identityReply(r.identity))
	case "commit":
		return s.relayCommit(ctx, out, place, link, r)
	case "load", "receipt":
		// On a slow connection, the first download can outlast the agent's call. It continues, so that the next call
		// finds the head cached.
		answer, err := link.readWithPatch(context.WithoutCancel(ctx), place, r.arguments)
		if err != nil {
			return s.sendError(out, r, err)
		}
		s.saveStateFileAfterLoss(place, answer)
		_, err = out.Write(answer)
		return err
	}
	answer, sent, err := link.post(ctx, r.goal, endpointCall, link.Token, r.arguments.Spell())
	if err != nil && sent && ctx.Err() == nil { // the idle connection may predate a restart of the service
		answer, _, err = link.post(ctx, r.goal, endpointCall, link.Token, r.arguments.Spell())
	}
	if err != nil {
		return s.sendError(out, r, err)
	}
	_, err = io.Copy(out, answer) // a page of a scan has a state in each row, and is not held in memory
	return errors.Join(err, answer.Close())
}

func (s *server) relayCommit(ctx context.Context, out io.Writer, place authority.Place, link Link, r request) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	text, sent, err := link.commitWithRegistration(ctx, place, r.arguments)
	if err != nil && sent {
		err = &authority.Error{Class: authority.ClassAmbiguous, Reason: authority.ReasonOutcomeUnknown,
			Detail: "the service did not answer the commit; read the receipt before any retry"}
	}
	if err != nil {
		return s.sendError(out, r, err)
	}
	s.saveStateFileAfterLoss(place, text)
	_, err = out.Write(text)
	// Record the commit after answering, so that the agent does not wait for that.
	if answer := parseObject(text); answer.Text("status") == "applied" {
		cursor, _ := cursorAndRevision(answer)
		commit := parseCommit(r.arguments)
		recordSeenCommit(ctx, place, link.client(endpointCall),
			manifest.Seen{Identity: r.identity, Cursor: cursor, Mark: OperationMark(commit.OperationID), Epochs: head.Of(commit.Projection).Epochs()})
	}
	return err
}

// joinedClient reads a joined Goal with this host's token.
func joinedClient(place authority.Place, selected fence.Selection) *client {
	return newClient(func(ctx context.Context, request []byte) ([]byte, error) {
		link, err := loadJoinedLink(place)
		if err != nil {
			return nil, err
		}
		if call := parseObject(request); call.Text("method") == "load" {
			return link.readWithPatch(ctx, place, call)
		}
		return link.newTransport(place.GoalID(), endpointCall, link.Token)(ctx, request)
	}, "", selected)
}

// Linked returns stores that read a joined Goal from its service. Any other Goal's stores are returned as they are.
func Linked(stores driver.Drivers, place authority.Place) driver.Drivers {
	selected := fence.ReadSelector(place).Selection
	if selected == nil || selected.TenantID != ServiceTenant {
		return stores
	}
	return linkedStores{&routedStores{Drivers: stores, client: joinedClient(place, *selected), gatewayOnly: true}}
}

func (i Invitation) client(endpoint string) *client {
	return newClient(i.newTransport(i.GoalID, endpoint, i.Secret), "", fence.Selection{Provider: authority.KindPostgreSQL, GoalID: i.GoalID, TenantID: ServiceTenant})
}

// Preview describes the Goal, and leaves the invitation valid.
func (i Invitation) Preview(ctx context.Context) (Description, error) {
	return i.client(endpointPreview).describe(ctx, 0)
}

// Redeem uses the invitation up, and has the service accept a token that this host generated.
func (i Invitation) Redeem(ctx context.Context, token string) error {
	_, err := i.client(endpointJoin).call(ctx, object("{").text("token_sha256", authority.DigestOf([]byte(token)).String()), "joined")
	return err
}
