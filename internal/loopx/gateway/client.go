package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Description is a gateway's answer to the describe method: the current state of a Goal.
type Description struct {
	Glance authority.Glance `json:"glance"`
	Store  authority.Kind   `json:"store"`   // the kind of store that holds the Goal
	Skew   time.Duration    `json:"skew_ns"` // the server's clock minus the asking host's
	// Only a service sets the remaining fields.
	Host      string   `json:"host,omitempty"` // the name of the calling host
	Agents    []string `json:"agents,omitempty"`
	Objective string   `json:"objective,omitempty"` // for a host that is joining
	// A service of release 0.4 sends none of the following fields.
	DecisionsDigest    string         `json:"decisions_sha256,omitempty"`
	Decisions          *decisions.Set `json:"decisions,omitempty"` // omitted if the host already has them
	InitialProse       string         `json:"initial_prose,omitempty"`
	CarriesValidations bool           `json:"carries_validations,omitempty"`
	WantedValidations  []string       `json:"wanted_validations,omitempty"` // digests of commands that the service lacks
	// AddsAgents says that the service registers agents for joined hosts. Release 0.5 and earlier do not.
	AddsAgents bool `json:"adds_agents,omitempty"`
	// TodoFields are the fields that the head declares, for a host that is joining. Release 0.18 sends none.
	TodoFields []string `json:"todo_fields,omitempty"`
}

// transport sends a request to a gateway and returns its answer, each a line of JSON.
type transport func(ctx context.Context, request []byte) ([]byte, error)

// client reads a shared Goal through a gateway, for this program's own commands. It refuses commits.
type client struct {
	authority.Named
	send     transport
	root     string
	tenant   string
	identity authority.Identity
}

func newClient(send transport, root string, s fence.Selection) *client {
	return &client{Named: authority.Name(s.Provider, s.GoalID), send: send, root: root, tenant: s.TenantID, identity: s.StoreIdentity}
}

func (c *client) newRequest(method string) object {
	return object("{").raw("protocol", []byte("1")).text("method", method).text("runtime_root", c.root).
		text("goal_id", c.GoalID()).text("tenant_id", c.tenant).text("store_identity", string(c.identity))
}

// call sends a request and returns the answer if it has the expected status. Any other answer becomes a store error.
func (c *client) call(ctx context.Context, request object, expected string) (canonical.Map, error) {
	line, err := c.send(ctx, append(request, "}\n"...))
	if err == nil {
		line, err = canonical.Append(nil, line)
	}
	if err == nil && canonical.Kind(line) != canonical.Object {
		err = errors.New("malformed answer")
	}
	failed := &authority.Error{Verb: "read", Kind: c.Kind(), Goal: c.GoalID(), Class: authority.ClassUnavailable, Reason: "gateway_unreachable",
		Detail: "the gateway does not answer", Err: err}
	if c.tenant == ServiceTenant {
		failed.Kind = "shared" // the kind of the service's store is unknown here
	}
	if _, is := errors.AsType[*failure.Refusal](err); is {
		return nil, err
	}
	if refused, is := errors.AsType[*authority.Error](err); is {
		failed.Class, failed.Reason, failed.Detail, failed.Err = refused.Class, refused.Reason, refused.Detail, refused.Err
	}
	if err != nil {
		return nil, failed
	}
	answer := canonical.MapOf(line)
	if answer.Text("status") == expected {
		return answer, nil
	}
	failed.Class, failed.Reason, failed.Detail = authority.Class(truncateText(answer.Text("status"))),
		authority.Reason(truncateText(answer.Text("reason_code"))), truncateText(answer.Text("reason"))
	return nil, failed
}

// truncateText limits the length of a text from the service, because it may be printed before each command.
func truncateText(text string) string {
	if cut := fmt.Sprintf("%.1000s", text); len(cut) < len(text) {
		return cut + "..."
	}
	return text
}

func (c *client) describe(ctx context.Context, marked authority.Cursor) (Description, error) {
	return c.sendDescribeRequest(ctx, c.newRequest("describe").cursor("marked", marked))
}

func (c *client) sendDescribeRequest(ctx context.Context, request object) (d Description, err error) {
	answer, err := c.call(ctx, request.raw(argFollows, []byte("true")), "described")
	if err != nil {
		return d, err
	}
	return d, json.Unmarshal(answer["description"], &d)
}

func cursorAndRevision(answer canonical.Map) (authority.Cursor, authority.Revision) {
	cursor, _ := authority.ParseCursor(answer.Text("cursor")) // zero in the answer to a failure
	return cursor, authority.Revision(answer.Text("provider_revision"))
}

func (c *client) Identity(ctx context.Context) (authority.Identity, error) {
	d, err := c.describe(ctx, 0)
	return d.Glance.Identity, err
}

func (c *client) Load(ctx context.Context) (authority.Head, error) {
	answer, err := c.call(ctx, c.newRequest("load"), "loaded")
	cursor, revision := cursorAndRevision(answer)
	return authority.Head{Cursor: cursor, Revision: revision, Projection: answer["head"]}, err
}

func (c *client) Receipt(ctx context.Context, operation string) (authority.Receipt, error) {
	answer, err := c.call(ctx, c.newRequest("receipt").text("operation_id", operation), "found")
	cursor, revision := cursorAndRevision(answer)
	return authority.Receipt{Cursor: cursor, Revision: revision, Receipts: answer["receipts"]}, err
}

func (c *client) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	answer, err := c.call(ctx, c.newRequest("scan").cursor("after_cursor", after).raw("limit", []byte(strconv.Itoa(limit))), "page")
	page := authority.Page{Next: after, HasMore: string(answer["has_more"]) == "true"}
	if err != nil {
		return page, err
	}
	for text := range canonical.Elements(answer["transactions"]) {
		row := canonical.MapOf(text)
		t := authority.Transaction{OperationID: row.Text("operation_id"), Events: row["events"], Projection: row["projection"], Receipts: row["receipts"]}
		t.Cursor, t.Revision = cursorAndRevision(row)
		page.Transactions, page.Next = append(page.Transactions, t), t.Cursor
	}
	return page, nil
}

// Writability asks the gateway whether it could commit for this host.
func (c *client) Writability(ctx context.Context) (r writable.Report, err error) {
	answer, err := c.call(ctx, c.newRequest("check"), "checked")
	if err != nil {
		return r, err
	}
	return r, json.Unmarshal(answer["report"], &r)
}

func replyWithReport(r writable.Report, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(r)
	return newReply("checked").raw("report", text), err
}

var _ driver.ClockSkewReader = (*client)(nil)

// ClockSkew is the server's time minus this host's.
func (c *client) ClockSkew(ctx context.Context) (time.Duration, error) {
	d, err := c.describe(ctx, 0)
	return d.Skew, err
}

func ownerOnlyError() error {
	return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "this host reaches the Goal through a gateway").
		WithRemedy("run this command on the host that owns the Goal")
}

func (c *client) Commit(context.Context, authority.CommitRequest) (authority.Applied, error) {
	return authority.Applied{}, ownerOnlyError()
}

func (c *client) CheckCommit(context.Context, authority.CommitRequest) error {
	return ownerOnlyError()
}

func (c *client) Audit(context.Context, *authority.Bookmark, func(authority.Row) error) (authority.Lineage, error) {
	return authority.Lineage{}, ownerOnlyError()
}

func (c *client) View(context.Context) (authority.View, error) { return nil, ownerOnlyError() }

func (c *client) Close() error { return nil }

// The following methods implement driver.OwnedStore. They report that another runtime root owns the Goal, so that no
// migration starts on this host.

func (c *client) Leads(context.Context) error {
	return &authority.Error{Class: authority.ClassConflict, Reason: hold.LedElsewhere, Detail: "another host owns the Goal and serves it"}
}

func (c *client) Claim(context.Context, bool) error                     { return ownerOnlyError() }
func (c *client) Confirm(context.Context) error                         { return ownerOnlyError() }
func (c *client) AdoptRows(context.Context) error                       { return ownerOnlyError() }
func (c *client) Had(context.Context, authority.Identity) (bool, error) { return false, nil }
func (c *client) Aside(context.Context) (string, error)                 { return "", nil }
func (c *client) Tenants(context.Context) (string, error)               { return "", nil }
func (c *client) Users(context.Context) ([]string, error)               { return nil, nil }

// Use has nothing to record: the service knows its hosts by their tokens.
func (c *client) Use(context.Context, bool) error { return nil }

var _ driver.OwnedStore = (*client)(nil)

// socketTransport sends each request to the first gateway at the address that is ready, as the hook does.
func socketTransport(address string) transport {
	return func(ctx context.Context, request []byte) (answer []byte, err error) {
		err = fmt.Errorf("no gateway runs at %s", address)
		for _, path := range listSockets(address) {
			if answer, err = callSocket(ctx, path, request); err == nil {
				break
			}
		}
		return answer, err
	}
}

func callSocket(ctx context.Context, path string, request []byte) ([]byte, error) {
	conn, err := dial(ctx, path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // the answer is complete, or the call has already failed
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := conn.SetDeadline(time.Now().Add(2 * callTimeout)); err != nil {
		return nil, err
	}
	in := bufio.NewReader(conn)
	greeting, err := in.ReadBytes('\n')
	if err != nil || string(greeting) != string(newReply("ready"))+"}\n" {
		return greeting, err
	}
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	return in.ReadBytes('\n')
}

// Fallback returns stores that read a Goal in PostgreSQL through the gateway of the environment
// if this process cannot reach the server itself.
func Fallback(stores driver.Drivers, place authority.Place, getenv func(string) string) driver.Drivers {
	selected, address := fence.ReadSelector(place).Selection, getenv(addressVariable)
	if address == "" || selected == nil || selected.TenantID == "" {
		return stores
	}
	return &routedStores{Drivers: stores, client: newClient(socketTransport(address), place.Root(), *selected)}
}

// routedStores reaches one Goal's store through a gateway, and passes all other references to the embedded Drivers.
type routedStores struct {
	driver.Drivers
	client      *client
	gatewayOnly bool // the store has no direct connection, as on a joined host
	decide      sync.Once
	direct      bool // this process can connect to the server, which gives more detail
}

func (r *routedStores) usesGateway(ctx context.Context, ref driver.Ref) bool {
	if ref.Tenant != r.client.tenant || ref.Goal != r.client.GoalID() || ref.Quarantine != "" {
		return false
	}
	if r.gatewayOnly {
		return true
	}
	r.decide.Do(func() {
		_, err := r.Drivers.Glance(ctx, ref)
		if r.direct = err == nil; !r.direct {
			_, err = r.client.describe(ctx, 0)
			r.direct = err != nil // if the gateway fails too, the server's own error is more useful
		}
	})
	return !r.direct
}

func (r *routedStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if !r.usesGateway(ctx, ref) {
		return r.Drivers.Open(ctx, ref)
	}
	return r.client, nil
}

func (r *routedStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	if !r.usesGateway(ctx, ref) {
		return r.Drivers.Glance(ctx, ref)
	}
	d, err := r.client.describe(ctx, ref.Marked)
	return d.Glance, err
}
