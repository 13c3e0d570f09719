// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/profiling"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// route is one endpoint, with everything that any layer needs to know about it. A path that ends in a slash
// matches everything below it.
type route struct {
	path    string
	methods methods
	serve   func(*handler, http.ResponseWriter, *http.Request, *params) error
	right   right     // the zero value denies every request while ACLs are enabled
	await   aclWait   // the zero value always waits
	traits  trait.Set // the zero value is the strictest
	audit   actions
}

// actions names the administrative actions of a route, by method. Log pipelines match these names, so they must not change.
type actions map[string]string

// The traits that several routes share.
const (
	// clusterData is for replicated data, which is closed to clients during the setup and during a migration.
	clusterData = trait.Numbered
	// sessionData is for sessions.
	sessionData = clusterData | trait.Session | trait.Fast
	// catalogData is for the catalog and its queries.
	catalogData = clusterData | trait.Catalog
	// eventData is for events, which every node gossips within its datacenter.
	eventData = clusterData | trait.Local | trait.PerDatacenter
	// nodeData is for a node's own state. Services can be registered during a migration, so that they are in the
	// catalog when the cluster opens.
	nodeData = trait.Numbered | trait.Local | trait.DuringMigration
	// heartbeat is for updates of a TTL check.
	heartbeat = nodeData | trait.Fast | trait.Renewal | trait.CachedToken
	// nodeAdmin is for the administration of a node, which involves no data of clients.
	nodeAdmin = nodeData | trait.SetupReads | trait.SetupWrites
	// raftAdmin is for changes of leadership and membership. These are not single commands, so they are not retried.
	raftAdmin = trait.SetupReads | trait.SetupWrites | trait.DuringMigration | trait.Unlimited
	// clusterAdmin is for the other administration of the cluster.
	clusterAdmin = raftAdmin | trait.Numbered
	// monitoring is for status, which is always available.
	monitoring = trait.Numbered | trait.SetupReads | trait.DuringMigration | trait.Unlimited
)

// routes lists every endpoint except the console. The longest match wins. testdata/routes.golden shows the effect of
// each row.
var routes = []route{
	{kvPath, "GET,PUT,DELETE", nil, perKey, awaitNever, clusterData | trait.Fast | trait.KV, nil}, // ServeHTTP calls handler.kv directly, which saves an allocation

	{"/v1/status/leader", "GET", (*handler).statusLeader, public, awaitNever, monitoring | trait.Fast | trait.AnyDefaultPolicy, nil},
	{"/v1/status/peers", "GET", (*handler).statusPeers, public, awaitNever, monitoring | trait.Fast | trait.AnyDefaultPolicy, nil},

	{"/v1/operator/raft/configuration", "GET", (*handler).raftConfiguration, operatorRight, awaitWrites, raftAdmin, nil},
	{"/v1/operator/raft/peer", "DELETE", (*handler).removePeer, operatorRight, awaitWrites, raftAdmin, actions{"DELETE": "raft.remove_peer"}},
	{"/v1/operator/raft/transfer-leader", "POST", (*handler).transferLeader, operatorRight, awaitWrites, raftAdmin, actions{"POST": "raft.transfer_leader"}},
	{"/v1/operator/autopilot/configuration", "GET,PUT", (*handler).autopilotConfiguration, operatorRight, awaitWrites, clusterAdmin, actions{"PUT": "autopilot.configure"}},
	{"/v1/operator/autopilot/health", "GET", (*handler).autopilotHealth, operatorRight, awaitWrites, clusterAdmin, nil},
	{"/v1/operator/autopilot/state", "GET", (*handler).autopilotState, operatorRight, awaitWrites, clusterAdmin, nil},
	{"/v1/operator/keyring", "GET,POST,PUT,DELETE", (*handler).keyring, keyringRight, awaitWrites, clusterAdmin, actions{"POST": "keyring.install", "PUT": "keyring.use", "DELETE": "keyring.remove"}},
	{"/v1/operator/usage", "GET", (*handler).usage, operatorRight, awaitWrites, clusterAdmin, nil},
	{"/v1/operator/level", "GET,PUT", (*handler).level, operatorRight, awaitWrites, clusterAdmin, actions{"PUT": "level.raise"}},
	{"/v1/operator/settings", "GET,PUT", (*handler).settings, settingsRight, awaitSettings, clusterAdmin &^ trait.SetupWrites, actions{"PUT": "settings.update"}}, // a write during the setup would open the cluster
	{setupPath, "GET,PUT", (*handler).serveSetup, setupRight, awaitWrites, clusterAdmin, actions{"PUT": "setup.complete"}},                                        // a client that manages one key must know whether it was restored
	{setupRestorePath, "PUT", (*handler).restoreBackup, restoreRight, awaitWrites, clusterAdmin, actions{"PUT": "setup.restore"}},

	{migrateproto.Path, "GET,PUT", migrating((*handler).migrationState), restoreRight, awaitWrites, clusterAdmin, actions{"PUT": "migration.begin"}},
	{migrateproto.KeysPath, "GET", (*handler).migrationKeys, restoreRight, awaitWrites, clusterAdmin, actions{"GET": "migration.read_keys"}},
	{migrateproto.TablesPath, "GET", migrating((*handler).migrationTables), restoreRight, awaitWrites, clusterAdmin, actions{"GET": "migration.read_tables"}},
	{migrateproto.ChecksumPath, "GET", migrating((*handler).migrationChecksum), restoreRight, awaitWrites, clusterAdmin, nil},
	{migrateproto.CheckPath, "PUT", migrating((*handler).migrationCheck), restoreRight, awaitWrites, clusterAdmin, actions{"PUT": "migration.check"}},
	{migrateproto.ChangesPath, "PUT", migrating((*handler).migrationChanges), restoreRight, awaitWrites, clusterAdmin, actions{"PUT": "migration.write"}},
	{migrateproto.CompletePath, "PUT", migrating((*handler).migrationComplete), restoreRight, awaitWrites, clusterAdmin, actions{"PUT": "migration.complete"}},

	{"/v1/session/create", "PUT", (*handler).createSession, perSession, awaitNever, sessionData, nil},
	{"/v1/session/destroy/", "PUT", (*handler).destroySession, perSession, awaitNever, sessionData, nil},
	{"/v1/session/renew/", "PUT", (*handler).renewSession, perSession, awaitNever, sessionData | trait.Renewal | trait.Idempotent, nil},
	{"/v1/session/info/", "GET", (*handler).sessionInfo, perSession, awaitNever, sessionData, nil},
	{"/v1/session/node/", "GET", (*handler).sessionsOfNode, perSession, awaitNever, sessionData, nil},
	{"/v1/session/list", "GET", (*handler).allSessions, perSession, awaitNever, sessionData, nil},
	{"/v1/txn", "PUT", (*handler).txn, perTxnOp, awaitNever, clusterData | trait.Fast | trait.Txn, nil},
	{"/v1/snapshot", "GET,PUT,POST", (*handler).snapshot, aclWriteRight, awaitUnlessStale, trait.SetupWrites | trait.Archive | trait.Stream, actions{"GET": "snapshot.save", "PUT": "snapshot.restore", "POST": "snapshot.check"}}, // contains every key and token

	{"/v1/agent/self", "GET", (*handler).agentSelf, agentRight, awaitNever, nodeAdmin | trait.Unlimited, nil},
	{"/v1/agent/members", "GET", (*handler).agentMembers, perNode, awaitNever, nodeAdmin | trait.Unlimited, nil},
	{"/v1/agent/version", "GET", (*handler).agentVersion, agentRight, awaitNever, nodeAdmin, nil},
	{"/v1/agent/host", "GET", (*handler).agentHost, operatorRight, awaitNever, nodeAdmin, nil},
	{"/v1/agent/metrics", "GET", (*handler).agentMetrics, agentRight, awaitNever, nodeAdmin | trait.Unlimited, nil},
	{"/v1/agent/monitor", "GET", (*handler).agentMonitor, agentRight, awaitNever, nodeAdmin | trait.Stream, nil},
	{"/v1/agent/reload", "PUT", (*handler).agentReload, agentRight, awaitNever, nodeAdmin, actions{"PUT": "agent.reload"}},
	{"/v1/agent/join/", "PUT", (*handler).agentJoin, joinRight, awaitNever, nodeAdmin, actions{"PUT": "agent.join"}},
	{"/v1/agent/token/", "PUT", (*handler).agentToken, agentRight, awaitNever, nodeData, actions{"PUT": "agent.set_token"}},
	{"/v1/agent/leave", "PUT", (*handler).agentLeave, agentRight, awaitNever, nodeAdmin, actions{"PUT": "agent.leave"}},
	{"/v1/agent/drain", "PUT,DELETE", (*handler).agentDrain, agentRight, awaitNever, nodeAdmin, actions{"PUT": "agent.drain", "DELETE": "agent.cancel_drain"}},
	{"/v1/agent/force-leave/", "PUT", (*handler).agentForceLeave, operatorRight, awaitNever, nodeAdmin, actions{"PUT": "agent.force_leave"}},
	{"/v1/event/fire/", "PUT", (*handler).fireEvent, eventRight, awaitNever, eventData, nil},
	{"/v1/event/list", "GET", (*handler).listEvents, perEvent, awaitNever, eventData, nil},
	{"/v1/agent/services", "GET", (*handler).agentServices, perEntry, awaitNever, nodeData, nil},
	{"/v1/agent/service/register", "PUT", (*handler).agentRegisterService, perEntry, awaitIfUninformed, nodeData, nil},
	{"/v1/agent/service/deregister/", "PUT", (*handler).agentDeregisterService, perEntry, awaitIfUninformed, nodeData, nil},
	{"/v1/agent/service/maintenance/", "PUT", (*handler).agentServiceMaintenance, perEntry, awaitIfUninformed, nodeData, actions{"PUT": "service.maintenance"}},
	{"/v1/agent/service/", "GET", (*handler).agentService, perEntry, awaitIfUninformed, nodeData, nil},
	{"/v1/agent/health/service/id/", "GET", (*handler).agentServiceHealth, perEntry, awaitNever, nodeData, nil},
	{"/v1/agent/health/service/name/", "GET", (*handler).agentServicesHealth, perEntry, awaitNever, nodeData, nil},
	{"/v1/agent/maintenance", "PUT", (*handler).agentMaintenance, nodeRight, awaitIfUninformed, nodeData, actions{"PUT": "agent.maintenance"}},
	{"/v1/agent/checks", "GET", (*handler).agentChecks, perEntry, awaitNever, nodeData, nil},
	{"/v1/agent/check/register", "PUT", (*handler).agentRegisterCheck, perEntry, awaitIfUninformed, nodeData | trait.Fast, nil},
	{"/v1/agent/check/deregister/", "PUT", (*handler).agentDeregisterCheck, perEntry, awaitIfUninformed, nodeData | trait.Fast, nil},
	{"/v1/agent/check/pass/", "PUT", (*handler).agentCheckPass, perEntry, awaitIfUninformed, heartbeat, nil},
	{"/v1/agent/check/warn/", "PUT", (*handler).agentCheckWarn, perEntry, awaitIfUninformed, heartbeat, nil},
	{"/v1/agent/check/fail/", "PUT", (*handler).agentCheckFail, perEntry, awaitIfUninformed, heartbeat, nil},
	{"/v1/agent/check/update/", "PUT", (*handler).agentCheckUpdate, perEntry, awaitIfUninformed, heartbeat, nil},

	{"/v1/catalog/datacenters", "GET", (*handler).catalogDatacenters, public, awaitNever, catalogData, nil},
	{"/v1/catalog/register", "PUT", (*handler).catalogRegister, perEntry, awaitNever, catalogData | trait.Fast, nil},
	{"/v1/catalog/deregister", "PUT", (*handler).catalogDeregister, perEntry, awaitNever, catalogData | trait.Fast, nil},
	{"/v1/catalog/nodes", "GET", (*handler).catalogNodes, perNode, awaitNever, catalogData, nil},
	{"/v1/catalog/node/", "GET", (*handler).catalogNode, perEntry, awaitNever, catalogData, nil},
	{"/v1/catalog/node-services/", "GET", (*handler).catalogNodeServices, perEntry, awaitNever, catalogData, nil},
	{"/v1/catalog/services", "GET", (*handler).catalogServices, perEntry, awaitNever, catalogData, nil},
	{"/v1/catalog/service/", "GET", (*handler).catalogService, perInstance, awaitNever, catalogData, nil},
	{"/v1/health/node/", "GET", (*handler).healthNode, perEntry, awaitNever, catalogData, nil},
	{"/v1/health/checks/", "GET", (*handler).healthChecks, perInstance, awaitNever, catalogData, nil},
	{"/v1/health/state/", "GET", (*handler).healthState, perEntry, awaitNever, catalogData, nil},
	{"/v1/health/service/", "GET", (*handler).healthService, perInstance, awaitNever, catalogData, nil},
	{"/v1/coordinate/datacenters", "GET", (*handler).coordinateDatacenters, public, awaitNever, clusterData, nil},
	{"/v1/coordinate/nodes", "GET", (*handler).coordinateNodes, perNode, awaitNever, clusterData, nil},
	{"/v1/coordinate/node/", "GET", (*handler).coordinateNode, perNode, awaitNever, clusterData, nil},
	{"/v1/coordinate/update", "PUT", (*handler).coordinateUpdate, perNode, awaitNever, clusterData, nil},
	{"/v1/query", "GET,POST", (*handler).queries, perQuery, awaitNever, catalogData, nil},
	{"/v1/query/", "GET,PUT,DELETE", (*handler).query, perQuery, awaitNever, catalogData, nil},

	{"/v1/acl/bootstrap", "PUT", (*handler).guardedBootstrap, bootstrapRight, awaitACLState, clusterData | trait.CreatesToken, actions{"PUT": "acl.bootstrap"}}, // succeeds once
	{"/v1/acl/replication", "GET", (*handler).aclReplication, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/tokens", "GET", (*handler).aclTokens, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/token/self", "GET", (*handler).aclSelf, public, awaitACLState, clusterData | trait.DuringMigration | trait.Unlimited, nil}, // the secret is the credential; a client node that is refused would fall back on its cache
	{"/v1/acl/token", "PUT", (*handler).aclToken, aclRight, awaitACLState, clusterData | trait.CreatesToken, actions{"PUT": "acl.token.create"}},
	{"/v1/acl/token/", "GET,PUT,DELETE", (*handler).aclToken, aclRight, awaitACLState, clusterData | trait.CreatesToken, actions{"PUT": "acl.token.update", "DELETE": "acl.token.delete"}},
	{"/v1/acl/policies", "GET", (*handler).aclPolicies, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/policy", "PUT", (*handler).aclPolicy, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.policy.create"}},
	{"/v1/acl/policy/name/", "GET", (*handler).aclPolicyByName, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/policy/", "GET,PUT,DELETE", (*handler).aclPolicy, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.policy.update", "DELETE": "acl.policy.delete"}},
	{"/v1/acl/roles", "GET", (*handler).aclRoles, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/role", "PUT", (*handler).aclRole, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.role.create"}},
	{"/v1/acl/role/name/", "GET", (*handler).aclRoleByName, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/role/", "GET,PUT,DELETE", (*handler).aclRole, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.role.update", "DELETE": "acl.role.delete"}},
	{"/v1/acl/auth-methods", "GET", (*handler).aclAuthMethods, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/auth-method", "PUT", (*handler).aclAuthMethod, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.auth_method.create"}},
	{"/v1/acl/auth-method/", "GET,PUT,DELETE", (*handler).aclAuthMethod, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.auth_method.update", "DELETE": "acl.auth_method.delete"}},
	{"/v1/acl/binding-rules", "GET", (*handler).aclBindingRules, aclRight, awaitACLState, clusterData, nil},
	{"/v1/acl/binding-rule", "PUT", (*handler).aclBindingRule, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.binding_rule.create"}},
	{"/v1/acl/binding-rule/", "GET,PUT,DELETE", (*handler).aclBindingRule, aclRight, awaitACLState, clusterData, actions{"PUT": "acl.binding_rule.update", "DELETE": "acl.binding_rule.delete"}},
	{"/v1/acl/login", "POST", (*handler).aclLogin, loginRight, awaitACLState, clusterData | trait.CreatesToken, actions{"POST": "acl.login"}}, // the bearer token is the credential
	{"/v1/acl/logout", "POST", (*handler).aclLogout, loginRight, awaitACLState, clusterData, actions{"POST": "acl.logout"}},                   // the secret is the credential

	{profiling.Path, "GET", (*handler).debugProfile, operatorRight, awaitNever, nodeData | trait.Stream, nil},

	{clusterStatusPath, "GET", (*handler).clusterStatus, public, awaitNever, monitoring, nil}, // a summary of what the servers' public routes show
	{"/_status/ready", "GET", (*handler).ready, public, awaitNever, monitoring | trait.Local, nil},
	{"/_status/stores", "GET", (*handler).stores, public, awaitNever, monitoring | trait.Local, nil}, // polled by the host agent and by load balancers
}

// routeIndex finds routes without scanning the table.
type routeIndex struct {
	byPath  map[string]*route
	keys    *route // the route of most requests
	longest int    // of the paths
}

var routesByPath = indexRoutes()

func indexRoutes() routeIndex {
	x := routeIndex{byPath: map[string]*route{}}
	for i, r := range routes {
		x.byPath[r.path], x.longest = &routes[i], max(x.longest, len(r.path))
	}
	x.keys = x.byPath[kvPath]
	return x
}

// findRoute returns the route that serves a path, or nil.
func findRoute(path string) *route {
	x := &routesByPath
	if strings.HasPrefix(path, kvPath) {
		return x.keys
	}
	if r := x.byPath[path]; r != nil {
		return r
	}
	for i := min(len(path), x.longest) - 1; i >= 0; i-- {
		if path[i] != '/' {
			continue
		}
		if r := x.byPath[path[:i+1]]; r != nil {
			return r
		}
	}
	return nil
}

// unserved has the traits of the paths that no route serves, by prefix; the first match wins. They decide which node
// responds with 404, and how a client node relays a route that only newer servers have. A new route needs no row here.
var unserved = []struct {
	prefix string
	traits trait.Set
}{
	{"/v1/operator/raft/", trait.Unlimited},
	{"/v1/operator/", trait.Numbered | trait.Unlimited},
	{"/v1/status/", trait.Numbered | trait.Unlimited | trait.AnyDefaultPolicy},
	{"/_status/", trait.Numbered | trait.Unlimited | trait.Local},
	{"/v1/agent/self", trait.Numbered | trait.Unlimited | trait.Local},
	{"/v1/agent/members", trait.Numbered | trait.Unlimited | trait.Local},
	{"/v1/agent/metrics", trait.Numbered | trait.Unlimited | trait.Local},
	{"/v1/agent/monitor", trait.Numbered | trait.Local | trait.Stream},
	{"/v1/agent/", trait.Numbered | trait.Local},
	{"/debug/", trait.Numbered | trait.Local},
	{"/v1/event/", eventData},
	{"/v1/session/", clusterData | trait.Session},
	{"/v1/txn", clusterData | trait.Txn},
	{"/v1/snapshot", clusterData | trait.Stream},
	{"/v1/catalog/", catalogData},
	{"/v1/health/", catalogData},
	{"/v1/query", catalogData},
}

// Traits returns the attributes of the requests for a path. The type is internal, so calling it from another module is
// not supported.
func Traits(path string) trait.Set {
	r := findRoute(path)
	if r == routesByPath.keys {
		return r.traits
	}
	traits := clusterData
	if r != nil {
		traits = r.traits
		if path != r.path {
			traits &^= trait.CreatesToken // the rest of the path names a token that exists
		}
	} else {
		for _, u := range unserved {
			if strings.HasPrefix(path, u.prefix) {
				traits = u.traits
				break
			}
		}
	}
	if rest, ok := strings.CutPrefix(path, "/v1/acl/"); ok { // these depend on the name after the route's path
		if strings.HasSuffix(rest, "/clone") {
			traits |= trait.CreatesToken
		}
		if strings.HasPrefix(rest, "token/self") {
			traits |= trait.Unlimited
		}
	}
	return traits
}

// A Route is a path that is served. A path that ends in a slash is followed by a name or a key.
type Route struct {
	Path    string
	Methods []string
}

// Routes returns every endpoint except the console.
func Routes() []Route {
	all := make([]Route, len(routes))
	for i, r := range routes {
		all[i] = Route{r.path, strings.Split(string(r.methods), ",")}
	}
	return all
}

// methods is a comma-separated list of HTTP methods, as in the Allow header.
type methods string

// allow reports whether the request's method is in the list. If not, it responds: with 405, or to OPTIONS with 200.
func (m methods) allow(w http.ResponseWriter, r *http.Request) bool {
	for method := range strings.SplitSeq(string(m), ",") {
		if method == r.Method {
			return true
		}
	}
	w.Header().Set("Allow", "OPTIONS,"+string(m))
	if r.Method != http.MethodOptions {
		fail(w, http.StatusMethodNotAllowed, fmt.Sprintf("method %s not allowed", r.Method))
	}
	return false
}

// Brief reports whether a request may take the fast path: it is for one key, a session, a transaction, a check, a
// registration in the catalog or the status, and is not a blocking query.
func Brief(r *http.Request) bool {
	if route := findRoute(r.URL.Path); route == nil || !route.traits.Has(trait.Fast) {
		return false
	}
	for query := r.URL.RawQuery; query != ""; {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		if name, _, _ := strings.Cut(pair, "="); !slices.Contains(fastParams, name) {
			return false
		}
	}
	return true
}

// fastParams are the query parameters that do not block, request a list or name another datacenter.
var fastParams = []string{"raw", "stale", "consistent", "cas", "flags", "acquire", "release", "leader", "max_stale", "pretty", "partition", "token", "note"}
