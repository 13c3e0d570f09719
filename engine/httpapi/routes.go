// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/profiling"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// route is one endpoint. A path that ends in a slash matches everything below it.
type route struct {
	path    string
	methods methods
	serve   func(*handler, http.ResponseWriter, *http.Request, *params) error
	right   right // the zero value denies every request while ACLs are enabled
	fast    bool  // see Brief
}

// Values of route.fast.
const (
	fastPath = true // the response is short, and immediate unless a query parameter says otherwise
	netHTTP  = false
)

// routes lists every endpoint except the console. The first match wins.
var routes = []route{
	{kvPath, "GET,PUT,DELETE", nil, perKey, fastPath}, // ServeHTTP calls handler.kv directly, which saves an allocation

	{"/v1/status/leader", "GET", (*handler).statusLeader, public, fastPath},
	{"/v1/status/peers", "GET", (*handler).statusPeers, public, fastPath},

	{"/v1/operator/raft/configuration", "GET", (*handler).raftConfiguration, operatorRight, netHTTP},
	{"/v1/operator/raft/peer", "DELETE", (*handler).removePeer, operatorRight, netHTTP},
	{"/v1/operator/raft/transfer-leader", "POST", (*handler).transferLeader, operatorRight, netHTTP},
	{"/v1/operator/autopilot/configuration", "GET,PUT", (*handler).autopilotConfiguration, operatorRight, netHTTP},
	{"/v1/operator/autopilot/health", "GET", (*handler).autopilotHealth, operatorRight, netHTTP},
	{"/v1/operator/autopilot/state", "GET", (*handler).autopilotState, operatorRight, netHTTP},
	{"/v1/operator/keyring", "GET,POST,PUT,DELETE", (*handler).keyring, keyringRight, netHTTP},
	{"/v1/operator/usage", "GET", (*handler).usage, operatorRight, netHTTP},
	{"/v1/operator/level", "GET,PUT", (*handler).level, operatorRight, netHTTP},
	{"/v1/operator/settings", "GET,PUT", (*handler).settings, settingsRight, netHTTP},
	{setupPath, "GET,PUT", (*handler).serveSetup, setupRight, netHTTP}, // a client that manages one key must know whether it was restored
	{setupRestorePath, "PUT", (*handler).restoreBackup, restoreRight, netHTTP},

	{migrateproto.Path, "GET,PUT", migrating((*handler).migrationState), restoreRight, netHTTP},
	{migrateproto.KeysPath, "GET", (*handler).migrationKeys, restoreRight, netHTTP},
	{migrateproto.TablesPath, "GET", migrating((*handler).migrationTables), restoreRight, netHTTP},
	{migrateproto.ChecksumPath, "GET", migrating((*handler).migrationChecksum), restoreRight, netHTTP},
	{migrateproto.CheckPath, "PUT", migrating((*handler).migrationCheck), restoreRight, netHTTP},
	{migrateproto.ChangesPath, "PUT", migrating((*handler).migrationChanges), restoreRight, netHTTP},
	{migrateproto.CompletePath, "PUT", migrating((*handler).migrationComplete), restoreRight, netHTTP},

	{"/v1/session/create", "PUT", (*handler).createSession, perSession, fastPath},
	{"/v1/session/destroy/", "PUT", (*handler).destroySession, perSession, fastPath},
	{"/v1/session/renew/", "PUT", (*handler).renewSession, perSession, fastPath},
	{"/v1/session/info/", "GET", (*handler).sessionInfo, perSession, fastPath},
	{"/v1/session/node/", "GET", (*handler).sessionsOfNode, perSession, fastPath},
	{"/v1/session/list", "GET", (*handler).allSessions, perSession, fastPath},
	{"/v1/txn", "PUT", (*handler).txn, perTxnOp, fastPath},
	{"/v1/snapshot", "GET,PUT,POST", (*handler).snapshot, aclWriteRight, netHTTP}, // contains every key and token

	{"/v1/agent/self", "GET", (*handler).agentSelf, agentRight, netHTTP},
	{"/v1/agent/members", "GET", (*handler).agentMembers, perNode, netHTTP},
	{"/v1/agent/version", "GET", (*handler).agentVersion, agentRight, netHTTP},
	{"/v1/agent/host", "GET", (*handler).agentHost, operatorRight, netHTTP},
	{"/v1/agent/metrics", "GET", (*handler).agentMetrics, agentRight, netHTTP},
	{"/v1/agent/monitor", "GET", (*handler).agentMonitor, agentRight, netHTTP},
	{"/v1/agent/reload", "PUT", (*handler).agentReload, agentRight, netHTTP},
	{"/v1/agent/join/", "PUT", (*handler).agentJoin, joinRight, netHTTP},
	{"/v1/agent/token/", "PUT", (*handler).agentToken, agentRight, netHTTP},
	{"/v1/agent/leave", "PUT", (*handler).agentLeave, agentRight, netHTTP},
	{"/v1/agent/drain", "PUT,DELETE", (*handler).agentDrain, agentRight, netHTTP},
	{"/v1/agent/force-leave/", "PUT", (*handler).agentForceLeave, operatorRight, netHTTP},
	{"/v1/event/fire/", "PUT", (*handler).fireEvent, eventRight, netHTTP},
	{"/v1/event/list", "GET", (*handler).listEvents, perEvent, netHTTP},
	{"/v1/agent/services", "GET", (*handler).agentServices, perEntry, netHTTP},
	{"/v1/agent/service/register", "PUT", (*handler).agentRegisterService, perEntry, netHTTP},
	{"/v1/agent/service/deregister/", "PUT", (*handler).agentDeregisterService, perEntry, netHTTP},
	{"/v1/agent/service/maintenance/", "PUT", (*handler).agentServiceMaintenance, perEntry, netHTTP},
	{"/v1/agent/service/", "GET", (*handler).agentService, perEntry, netHTTP},
	{"/v1/agent/health/service/id/", "GET", (*handler).agentServiceHealth, perEntry, netHTTP},
	{"/v1/agent/health/service/name/", "GET", (*handler).agentServicesHealth, perEntry, netHTTP},
	{"/v1/agent/maintenance", "PUT", (*handler).agentMaintenance, nodeRight, netHTTP},
	{"/v1/agent/checks", "GET", (*handler).agentChecks, perEntry, netHTTP},
	{"/v1/agent/check/register", "PUT", (*handler).agentRegisterCheck, perEntry, fastPath},
	{"/v1/agent/check/deregister/", "PUT", (*handler).agentDeregisterCheck, perEntry, fastPath},
	{"/v1/agent/check/pass/", "PUT", (*handler).agentCheckPass, perEntry, fastPath},
	{"/v1/agent/check/warn/", "PUT", (*handler).agentCheckWarn, perEntry, fastPath},
	{"/v1/agent/check/fail/", "PUT", (*handler).agentCheckFail, perEntry, fastPath},
	{"/v1/agent/check/update/", "PUT", (*handler).agentCheckUpdate, perEntry, fastPath},

	{"/v1/catalog/datacenters", "GET", (*handler).catalogDatacenters, public, netHTTP},
	{"/v1/catalog/register", "PUT", (*handler).catalogRegister, perEntry, fastPath},
	{"/v1/catalog/deregister", "PUT", (*handler).catalogDeregister, perEntry, fastPath},
	{"/v1/catalog/nodes", "GET", (*handler).catalogNodes, perNode, netHTTP},
	{"/v1/catalog/node/", "GET", (*handler).catalogNode, perEntry, netHTTP},
	{"/v1/catalog/node-services/", "GET", (*handler).catalogNodeServices, perEntry, netHTTP},
	{"/v1/catalog/services", "GET", (*handler).catalogServices, perEntry, netHTTP},
	{"/v1/catalog/service/", "GET", (*handler).catalogService, perInstance, netHTTP},
	{"/v1/health/node/", "GET", (*handler).healthNode, perEntry, netHTTP},
	{"/v1/health/checks/", "GET", (*handler).healthChecks, perInstance, netHTTP},
	{"/v1/health/state/", "GET", (*handler).healthState, perEntry, netHTTP},
	{"/v1/health/service/", "GET", (*handler).healthService, perInstance, netHTTP},
	{"/v1/coordinate/datacenters", "GET", (*handler).coordinateDatacenters, public, netHTTP},
	{"/v1/coordinate/nodes", "GET", (*handler).coordinateNodes, perNode, netHTTP},
	{"/v1/coordinate/node/", "GET", (*handler).coordinateNode, perNode, netHTTP},
	{"/v1/coordinate/update", "PUT", (*handler).coordinateUpdate, perNode, netHTTP},
	{"/v1/query", "GET,POST", (*handler).queries, perQuery, netHTTP},
	{"/v1/query/", "GET,PUT,DELETE", (*handler).query, perQuery, netHTTP},

	{"/v1/acl/bootstrap", "PUT", (*handler).guardedBootstrap, bootstrapRight, netHTTP}, // succeeds once
	{"/v1/acl/replication", "GET", (*handler).aclReplication, aclRight, netHTTP},
	{"/v1/acl/tokens", "GET", (*handler).aclTokens, aclRight, netHTTP},
	{"/v1/acl/token/self", "GET", (*handler).aclSelf, public, netHTTP}, // the secret is the credential
	{"/v1/acl/token", "PUT", (*handler).aclToken, aclRight, netHTTP},
	{"/v1/acl/token/", "GET,PUT,DELETE", (*handler).aclToken, aclRight, netHTTP},
	{"/v1/acl/policies", "GET", (*handler).aclPolicies, aclRight, netHTTP},
	{"/v1/acl/policy", "PUT", (*handler).aclPolicy, aclRight, netHTTP},
	{"/v1/acl/policy/name/", "GET", (*handler).aclPolicyByName, aclRight, netHTTP},
	{"/v1/acl/policy/", "GET,PUT,DELETE", (*handler).aclPolicy, aclRight, netHTTP},
	{"/v1/acl/roles", "GET", (*handler).aclRoles, aclRight, netHTTP},
	{"/v1/acl/role", "PUT", (*handler).aclRole, aclRight, netHTTP},
	{"/v1/acl/role/name/", "GET", (*handler).aclRoleByName, aclRight, netHTTP},
	{"/v1/acl/role/", "GET,PUT,DELETE", (*handler).aclRole, aclRight, netHTTP},
	{"/v1/acl/auth-methods", "GET", (*handler).aclAuthMethods, aclRight, netHTTP},
	{"/v1/acl/auth-method", "PUT", (*handler).aclAuthMethod, aclRight, netHTTP},
	{"/v1/acl/auth-method/", "GET,PUT,DELETE", (*handler).aclAuthMethod, aclRight, netHTTP},
	{"/v1/acl/binding-rules", "GET", (*handler).aclBindingRules, aclRight, netHTTP},
	{"/v1/acl/binding-rule", "PUT", (*handler).aclBindingRule, aclRight, netHTTP},
	{"/v1/acl/binding-rule/", "GET,PUT,DELETE", (*handler).aclBindingRule, aclRight, netHTTP},
	{"/v1/acl/login", "POST", (*handler).aclLogin, loginRight, netHTTP},   // the bearer token is the credential
	{"/v1/acl/logout", "POST", (*handler).aclLogout, loginRight, netHTTP}, // the secret is the credential

	{profiling.Path, "GET", (*handler).debugProfile, operatorRight, netHTTP},

	{clusterStatusPath, "GET", (*handler).clusterStatus, public, netHTTP}, // a summary of what the servers' public routes show
	{"/_status/ready", "GET", (*handler).ready, public, netHTTP},
	{"/_status/stores", "GET", (*handler).stores, public, netHTTP}, // polled by the host agent and by load balancers
}

func findRoute(path string) *route {
	for i := range routes {
		r := &routes[i]
		if r.path == path || strings.HasSuffix(r.path, "/") && strings.HasPrefix(path, r.path) {
			return r
		}
	}
	return nil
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
	if route := findRoute(r.URL.Path); route == nil || !route.fast {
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
