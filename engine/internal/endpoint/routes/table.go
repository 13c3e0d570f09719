// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package routes

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/aclhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/cataloghttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/explainhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/kvhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/profiling"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// route is one endpoint, with everything that any layer needs to know about it. A path that ends in a slash
// matches everything below it.
type route struct {
	path    string
	methods request.Methods
	serve   request.Handler
	right   authz.Right   // the zero value denies every request while ACLs are enabled
	await   authz.Await   // the zero value always waits
	traits  routeattr.Set // the zero value is the strictest
	audit   actions
}

// actions names the administrative actions of a route, by method. Log pipelines match these names, so they must not change.
type actions map[string]string

// The traits that several routes share.
const (
	// clusterData is for replicated data, which is closed to clients during the setup and during a migration.
	clusterData = routeattr.Numbered
	// sessionData is for sessions.
	sessionData = clusterData | routeattr.Session | routeattr.Fast
	// sessionLists is for lists of sessions, which the fast path would copy for each reader.
	sessionLists = sessionData &^ routeattr.Fast
	// catalogData is for the catalog and its queries.
	catalogData = clusterData | routeattr.Catalog
	// eventData is for the events that a node has received from the gossip of its datacenter.
	eventData = clusterData | routeattr.Local | routeattr.PerDatacenter
	// nodeData is for a node's own state. Services can be registered during a migration, so that they are in the
	// catalog when the cluster opens.
	nodeData = routeattr.Numbered | routeattr.Local | routeattr.DuringMigration
	// heartbeat is for updates of a TTL check.
	heartbeat = nodeData | routeattr.Fast | routeattr.Renewal | routeattr.CachedToken
	// nodeAdmin is for the administration of a node, which involves no data of clients.
	nodeAdmin = nodeData | routeattr.SetupReads | routeattr.SetupWrites
	// raftAdmin is for changes of leadership and membership. These are not single commands, so they are not retried.
	raftAdmin = routeattr.SetupReads | routeattr.SetupWrites | routeattr.DuringMigration | routeattr.Unlimited
	// clusterAdmin is for the other administration of the cluster.
	clusterAdmin = raftAdmin | routeattr.Numbered
	// monitoring is for status, which is always available.
	monitoring = routeattr.Numbered | routeattr.SetupReads | routeattr.DuringMigration | routeattr.Unlimited
)

// The paths that the Router treats specially.
const (
	kvPath      = "/v1/kv/"
	consolePath = "/ui"
	readyPath   = "/_status/ready"
	membersPath = "/v1/agent/members"
	// clusterStatusPath is served by servers only. Client nodes relay it, unlike the other status routes.
	clusterStatusPath = "/_status/cluster"
)

// Endpoints are the handlers of a node.
type Endpoints struct {
	KV       *kvhttp.Endpoints
	Catalog  *cataloghttp.Endpoints
	Agent    *agenthttp.Endpoints
	ACL      *aclhttp.Endpoints
	Operator *operatorhttp.Endpoints
	Explain  *explainhttp.Endpoints
}

// table returns every route except the console. The longest match wins. testdata/routes.golden shows the effect of each row.
func (e Endpoints) table() []route {
	kv, catalog, agent, acl, operator := e.KV, e.Catalog, e.Agent, e.ACL, e.Operator
	return []route{
		// A server calls kv.KV directly, which saves an allocation.
		{kvPath, "GET,PUT,DELETE", kv.FromView, authz.PerKey, authz.AwaitNever, clusterData | routeattr.Fast | routeattr.KV | routeattr.View, nil},
		{"/v1/kv-history/", "GET,DELETE", kv.History, authz.HistoryRight, authz.AwaitNever, clusterData, actions{"DELETE": "kv.purge_history"}},
		{"/v1/kv-restore/", "GET,PUT", kv.Restore, authz.HistoryRight, authz.AwaitNever, clusterData | routeattr.Lengthy, actions{"PUT": "kv.restore"}},
		{"/v1/kv-undo/", "GET,PUT", kv.Undo, authz.UndoRight, authz.AwaitNever, clusterData | routeattr.Lengthy, actions{"PUT": "kv.undo"}},
		{"/v1/kv-edit/", "PUT", kv.Edit, authz.UndoRight, authz.AwaitNever, clusterData, actions{"PUT": "kv.edit"}},

		{"/v1/status/leader", "GET", operator.StatusLeader, authz.Public, authz.AwaitNever, monitoring | routeattr.Fast | routeattr.AnyDefaultPolicy, nil},
		{"/v1/status/peers", "GET", operator.StatusPeers, authz.Public, authz.AwaitNever, monitoring | routeattr.Fast | routeattr.AnyDefaultPolicy, nil},

		{"/v1/operator/raft/configuration", "GET", operator.RaftConfiguration, authz.OperatorRight, authz.AwaitWrites, raftAdmin, nil},
		{"/v1/operator/raft/peer", "DELETE", operator.RemovePeer, authz.OperatorRight, authz.AwaitWrites, raftAdmin, actions{"DELETE": "raft.remove_peer"}},
		{"/v1/operator/raft/transfer-leader", "POST", operator.TransferLeader, authz.OperatorRight, authz.AwaitWrites, raftAdmin, actions{"POST": "raft.transfer_leader"}},
		{"/v1/operator/autopilot/configuration", "GET,PUT", operator.AutopilotConfiguration, authz.OperatorRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "autopilot.configure"}},
		{"/v1/operator/autopilot/health", "GET", operator.AutopilotHealth, authz.OperatorRight, authz.AwaitWrites, clusterAdmin, nil},
		{"/v1/operator/autopilot/state", "GET", operator.AutopilotState, authz.OperatorRight, authz.AwaitWrites, clusterAdmin, nil},
		{"/v1/operator/keyring", "GET,POST,PUT,DELETE", operator.Keyring, authz.KeyringRight, authz.AwaitWrites, clusterAdmin, actions{"POST": "keyring.install", "PUT": "keyring.use", "DELETE": "keyring.remove"}},
		{"/v1/operator/usage", "GET", operator.Usage, authz.OperatorRight, authz.AwaitWrites, clusterAdmin, nil},
		{"/v1/operator/diagnostics/", "GET", agent.NodeDiagnostics, authz.DiagnosticsRight, authz.AwaitNever, monitoring, nil},
		{"/v1/operator/usage/servers", "GET", operator.ServersUsage, authz.OperatorRight, authz.AwaitWrites, clusterAdmin, nil},
		{api.TimelinePath, "GET", operator.Events, authz.TimelineRight, authz.AwaitNever, monitoring &^ routeattr.Unlimited, nil},
		{"/v1/operator/level", "GET,PUT", operator.Level, authz.OperatorRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "level.raise"}},
		{"/v1/operator/settings", "GET,PUT", operator.Settings, authz.SettingsRight, authz.AwaitSettings, clusterAdmin &^ routeattr.SetupWrites, actions{"PUT": "settings.update"}}, // a write during the setup would open the cluster
		{"/v1/operator/setup", "GET,PUT", operator.Setup, authz.SetupRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "setup.complete"}},                                      // a client that manages one key must know whether it was restored
		{"/v1/operator/setup/restore", "PUT", operator.RestoreBackup, authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "setup.restore"}},

		{migrateproto.Path, "GET,PUT", operator.Migrating(operator.MigrationState), authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "migration.begin"}},
		{migrateproto.KeysPath, "GET", operator.MigrationKeys, authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"GET": "migration.read_keys"}},
		{migrateproto.TablesPath, "GET", operator.MigrationTables, authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"GET": "migration.read_tables"}},
		{migrateproto.ChecksumPath, "GET", operator.Migrating(operator.MigrationChecksum), authz.RestoreRight, authz.AwaitWrites, clusterAdmin, nil},
		{migrateproto.CheckPath, "PUT", operator.Migrating(operator.MigrationCheck), authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "migration.check"}},
		{migrateproto.ChangesPath, "PUT", operator.Migrating(operator.MigrationChanges), authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "migration.write"}},
		{migrateproto.CompletePath, "PUT", operator.Migrating(operator.MigrationComplete), authz.RestoreRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "migration.complete"}},
		{migrateproto.MovePath, "GET,PUT", operator.MigrationMove, authz.MoveRight, authz.AwaitWrites, clusterAdmin, actions{"PUT": "migration.move"}},

		{"/v1/session/create", "PUT", kv.CreateSession, authz.PerSession, authz.AwaitNever, sessionData, nil},
		{"/v1/session/destroy/", "PUT", kv.DestroySession, authz.PerSession, authz.AwaitNever, sessionData, nil},
		{"/v1/session/renew/", "PUT", kv.RenewSession, authz.PerSession, authz.AwaitNever, sessionData | routeattr.Renewal | routeattr.Idempotent, nil},
		{"/v1/session/info/", "GET", kv.SessionInfo, authz.PerSession, authz.AwaitNever, sessionData, nil},
		{"/v1/session/node/", "GET", kv.SessionsOfNode, authz.PerSession, authz.AwaitNever, sessionLists, nil},
		{"/v1/session/list", "GET", kv.AllSessions, authz.PerSession, authz.AwaitNever, sessionLists, nil},
		{"/v1/session/explain", "GET", e.Explain.Lock, authz.PerLock, authz.AwaitNever, sessionLists, nil},
		{"/v1/txn", "PUT", kv.Txn, authz.PerTxnOp, authz.AwaitNever, clusterData | routeattr.Fast | routeattr.Txn, nil},
		{"/v1/snapshot", "GET,PUT,POST", operator.Snapshot, authz.ACLWriteRight, authz.AwaitUnlessStale, routeattr.SetupWrites | routeattr.Archive | routeattr.Stream, actions{"GET": "snapshot.save", "PUT": "snapshot.restore", "POST": "snapshot.check"}}, // contains every key and token
		{"/v1/snapshot/backups", "GET,PUT", operator.Backups, authz.OperatorRight, authz.AwaitAlways, routeattr.Lengthy | routeattr.Stream, actions{"PUT": "backup.take"}},
		{"/v1/snapshot/backups/", "GET", operator.Backup, authz.ACLWriteRight, authz.AwaitAlways, routeattr.Archive | routeattr.Stream, actions{"GET": "backup.fetch"}},

		{"/v1/agent/self", "GET", agent.Self, authz.AgentRight, authz.AwaitNever, nodeAdmin | routeattr.Unlimited, nil},
		{membersPath, "GET", agent.Members, authz.PerNode, authz.AwaitNever, nodeAdmin | routeattr.Unlimited, nil},
		{"/v1/agent/version", "GET", agent.Version, authz.AgentRight, authz.AwaitNever, nodeAdmin, nil},
		{"/v1/agent/host", "GET", agent.Host, authz.OperatorRight, authz.AwaitNever, nodeAdmin, nil},
		{"/v1/agent/usage", "GET", operator.NodeUsage, authz.OperatorRight, authz.AwaitNever, nodeAdmin | routeattr.Unlimited, nil},
		{"/v1/agent/diagnostics", "GET", agent.OwnDiagnostics, authz.DiagnosticsRight, authz.AwaitNever, nodeAdmin, nil},
		{"/v1/agent/metrics", "GET", agent.Metrics, authz.AgentRight, authz.AwaitNever, nodeAdmin | routeattr.Unlimited, nil},
		{"/v1/agent/metrics/stream", "GET", agent.MetricsStream, authz.AgentRight, authz.AwaitNever, nodeAdmin | routeattr.Stream, nil},
		{"/v1/agent/monitor", "GET", agent.Monitor, authz.AgentRight, authz.AwaitNever, nodeAdmin | routeattr.Stream, nil},
		{"/v1/agent/reload", "PUT", agent.Reload, authz.AgentRight, authz.AwaitNever, nodeAdmin | routeattr.Unlimited, actions{"PUT": "agent.reload"}},
		{"/v1/agent/join/", "PUT", agent.Join, authz.JoinRight, authz.AwaitNever, nodeAdmin, actions{"PUT": "agent.join"}},
		{"/v1/agent/token/", "PUT", agent.Token, authz.AgentRight, authz.AwaitNever, nodeData, actions{"PUT": "agent.set_token"}},
		{"/v1/agent/leave", "PUT", agent.Leave, authz.AgentRight, authz.AwaitNever, nodeAdmin, actions{"PUT": "agent.leave"}},
		{"/v1/agent/drain", "PUT,DELETE", agent.Drain, authz.AgentRight, authz.AwaitNever, nodeAdmin, actions{"PUT": "agent.drain", "DELETE": "agent.cancel_drain"}},
		{"/v1/agent/findings", "PUT", agent.SetFindings, authz.HostAgentRight, authz.AwaitNever, nodeAdmin, nil},
		{"/v1/agent/force-leave/", "PUT", agent.ForceLeave, authz.OperatorRight, authz.AwaitNever, nodeAdmin, actions{"PUT": "agent.force_leave"}},
		{"/v1/event/fire/", "PUT", agent.FireEvent, authz.EventRight, authz.AwaitNever, 0, nil}, // only servers sign events, and a retry would fire twice
		{"/v1/event/list", "GET", agent.ListEvents, authz.PerEvent, authz.AwaitNever, eventData, nil},
		{"/v1/agent/explain", "GET", e.Explain.DNS, authz.PerName, authz.AwaitNever, catalogData | routeattr.Local, nil},
		{"/v1/agent/services", "GET", agent.Services, authz.PerEntry, authz.AwaitNever, nodeData, nil},
		{"/v1/agent/service/register", "PUT", agent.RegisterService, authz.PerEntry, authz.AwaitIfUninformed, nodeData, nil},
		{"/v1/agent/service/deregister/", "PUT", agent.DeregisterService, authz.PerEntry, authz.AwaitIfUninformed, nodeData, nil},
		{"/v1/agent/service/maintenance/", "PUT", agent.ServiceMaintenance, authz.PerEntry, authz.AwaitIfUninformed, nodeData, actions{"PUT": "service.maintenance"}},
		{"/v1/agent/service/", "GET", agent.Service, authz.PerEntry, authz.AwaitIfUninformed, nodeData, nil},
		{"/v1/agent/health/service/id/", "GET", agent.ServiceHealth, authz.PerEntry, authz.AwaitNever, nodeData | routeattr.ReportsHealth, nil},
		{"/v1/agent/health/service/name/", "GET", agent.ServicesHealth, authz.PerEntry, authz.AwaitNever, nodeData | routeattr.ReportsHealth, nil},
		{"/v1/agent/maintenance", "PUT", agent.Maintenance, authz.NodeRight, authz.AwaitIfUninformed, nodeData, actions{"PUT": "agent.maintenance"}},
		{"/v1/agent/checks", "GET", agent.Checks, authz.PerEntry, authz.AwaitNever, nodeData, nil},
		{"/v1/agent/check/register", "PUT", agent.RegisterCheck, authz.PerEntry, authz.AwaitIfUninformed, nodeData | routeattr.Fast, nil},
		{"/v1/agent/check/deregister/", "PUT", agent.DeregisterCheck, authz.PerEntry, authz.AwaitIfUninformed, nodeData | routeattr.Fast, nil},
		{"/v1/agent/check/pass/", "PUT", agent.CheckPass, authz.PerEntry, authz.AwaitIfUninformed, heartbeat, nil},
		{"/v1/agent/check/warn/", "PUT", agent.CheckWarn, authz.PerEntry, authz.AwaitIfUninformed, heartbeat, nil},
		{"/v1/agent/check/fail/", "PUT", agent.CheckFail, authz.PerEntry, authz.AwaitIfUninformed, heartbeat, nil},
		{"/v1/agent/check/update/", "PUT", agent.CheckUpdate, authz.PerEntry, authz.AwaitIfUninformed, heartbeat, nil},

		{"/v1/catalog/datacenters", "GET", catalog.Datacenters, authz.Public, authz.AwaitNever, catalogData, nil},
		{"/v1/catalog/register", "PUT", catalog.Register, authz.PerEntry, authz.AwaitNever, catalogData | routeattr.Fast, nil},
		{"/v1/catalog/deregister", "PUT", catalog.Deregister, authz.PerEntry, authz.AwaitNever, catalogData | routeattr.Fast, nil},
		{"/v1/catalog/nodes", "GET", catalog.Nodes, authz.PerNode, authz.AwaitNever, catalogData, nil},
		{"/v1/catalog/node/", "GET", catalog.Node, authz.PerEntry, authz.AwaitNever, catalogData, nil},
		{"/v1/catalog/node-services/", "GET", catalog.NodeServices, authz.PerEntry, authz.AwaitNever, catalogData, nil},
		{"/v1/catalog/services", "GET", catalog.Services, authz.PerEntry, authz.AwaitNever, catalogData, nil},
		{"/v1/catalog/service/", "GET", catalog.Service, authz.PerInstance, authz.AwaitNever, catalogData | routeattr.View, nil},
		{"/v1/health/node/", "GET", catalog.HealthNode, authz.PerEntry, authz.AwaitNever, catalogData, nil},
		{"/v1/health/checks/", "GET", catalog.HealthChecks, authz.PerInstance, authz.AwaitNever, catalogData | routeattr.View, nil},
		{"/v1/health/state/", "GET", catalog.HealthState, authz.PerEntry, authz.AwaitNever, catalogData, nil},
		{"/v1/health/summary", "GET", catalog.HealthSummary, authz.PerEntry, authz.AwaitNever, catalogData, nil},
		{"/v1/health/service/", "GET", catalog.HealthService, authz.PerInstance, authz.AwaitNever, catalogData | routeattr.View, nil},
		{"/v1/coordinate/datacenters", "GET", agent.CoordinateDatacenters, authz.Public, authz.AwaitNever, clusterData, nil},
		{"/v1/coordinate/nodes", "GET", agent.CoordinateNodes, authz.PerNode, authz.AwaitNever, clusterData, nil},
		{"/v1/coordinate/node/", "GET", agent.CoordinateNode, authz.PerNode, authz.AwaitNever, clusterData, nil},
		{"/v1/coordinate/update", "PUT", agent.CoordinateUpdate, authz.PerNode, authz.AwaitNever, clusterData, nil},
		{"/v1/query", "GET,POST", catalog.Queries, authz.PerQuery, authz.AwaitNever, catalogData, nil},
		{"/v1/query/", "GET,PUT,DELETE", catalog.Query, authz.PerQuery, authz.AwaitNever, catalogData, nil},

		{"/v1/acl/bootstrap", "PUT", acl.Bootstrap, authz.BootstrapRight, authz.AwaitACLState, clusterData | routeattr.CreatesToken, actions{"PUT": "acl.bootstrap"}}, // succeeds once
		{"/v1/acl/replication", "GET", acl.Replication, authz.ReplicationRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/tokens", "GET", acl.Tokens, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/revocations", "GET", acl.Revocations, authz.ACLRight, authz.AwaitACLState, clusterData | routeattr.DuringMigration, nil},
		{"/v1/acl/revocation/", "DELETE", acl.ForgetRevocation, authz.ACLRight, authz.AwaitACLState, clusterData | routeattr.DuringMigration, actions{"DELETE": "acl.token.forget"}}, // a migration may wait for it
		{"/v1/acl/token/self", "GET", acl.Self, authz.Public, authz.AwaitACLState, clusterData | routeattr.DuringMigration | routeattr.Unlimited, nil},                               // the secret is the credential; a client node that is refused would fall back on its cache
		{"/v1/acl/token", "PUT", acl.Token, authz.ACLRight, authz.AwaitACLState, clusterData | routeattr.CreatesToken, actions{"PUT": "acl.token.create"}},
		{"/v1/acl/token/", "GET,PUT,DELETE", acl.Token, authz.ACLRight, authz.AwaitACLState, clusterData | routeattr.CreatesToken, actions{"PUT": "acl.token.update", "DELETE": "acl.token.delete"}},
		{"/v1/acl/policies", "GET", acl.Policies, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/policy", "PUT", acl.Policy, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.policy.create"}},
		{"/v1/acl/policy/name/", "GET", acl.PolicyByName, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/policy/", "GET,PUT,DELETE", acl.Policy, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.policy.update", "DELETE": "acl.policy.delete"}},
		{"/v1/acl/templated-policies", "GET", acl.Templates, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/templated-policy/name/", "GET", acl.Template, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/templated-policy/preview/", "POST", acl.PreviewTemplate, authz.ACLReadRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/roles", "GET", acl.Roles, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/role", "PUT", acl.Role, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.role.create"}},
		{"/v1/acl/role/name/", "GET", acl.RoleByName, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/role/", "GET,PUT,DELETE", acl.Role, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.role.update", "DELETE": "acl.role.delete"}},
		{"/v1/acl/auth-methods", "GET", acl.AuthMethods, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/auth-method", "PUT", acl.AuthMethod, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.auth_method.create"}},
		{"/v1/acl/auth-method/", "GET,PUT,DELETE", acl.AuthMethod, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.auth_method.update", "DELETE": "acl.auth_method.delete"}},
		{"/v1/acl/binding-rules", "GET", acl.BindingRules, authz.ACLRight, authz.AwaitACLState, clusterData, nil},
		{"/v1/acl/binding-rule", "PUT", acl.BindingRule, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.binding_rule.create"}},
		{"/v1/acl/binding-rule/", "GET,PUT,DELETE", acl.BindingRule, authz.ACLRight, authz.AwaitACLState, clusterData, actions{"PUT": "acl.binding_rule.update", "DELETE": "acl.binding_rule.delete"}},
		{"/v1/acl/login", "POST", acl.Login, authz.LoginRight, authz.AwaitACLState, clusterData | routeattr.CreatesToken, actions{"POST": "acl.login"}}, // the bearer token is the credential
		{"/v1/acl/logout", "POST", acl.Logout, authz.LoginRight, authz.AwaitACLState, clusterData, actions{"POST": "acl.logout"}},                       // the secret is the credential

		{profiling.Path, "GET", agent.DebugProfile, authz.OperatorRight, authz.AwaitNever, nodeData | routeattr.Stream, nil},

		{clusterStatusPath, "GET", operator.ClusterStatus, authz.Public, authz.AwaitNever, monitoring, nil}, // a summary of what the servers' public routes show
		{readyPath, "GET", operator.Ready, authz.Public, authz.AwaitNever, monitoring | routeattr.Local | routeattr.ReportsHealth, nil},
		{"/_status/stores", "GET", operator.Stores, authz.Public, authz.AwaitNever, monitoring | routeattr.Local, nil}, // polled by the host agent and by load balancers
	}
}

// unserved has the traits of the paths that no route serves, by prefix; the first match wins. They decide which node
// responds with 404, and how a client node relays a route that only newer servers have. A new route needs no row here.
var unserved = []struct {
	prefix string
	traits routeattr.Set
}{
	{"/v1/operator/raft/", routeattr.Unlimited},
	{"/v1/operator/", routeattr.Numbered | routeattr.Unlimited},
	{"/v1/status/", routeattr.Numbered | routeattr.Unlimited | routeattr.AnyDefaultPolicy},
	{"/_status/", routeattr.Numbered | routeattr.Unlimited | routeattr.Local},
	{"/v1/agent/self", routeattr.Numbered | routeattr.Unlimited | routeattr.Local},
	{"/v1/agent/members", routeattr.Numbered | routeattr.Unlimited | routeattr.Local},
	{"/v1/agent/metrics", routeattr.Numbered | routeattr.Unlimited | routeattr.Local},
	{"/v1/agent/monitor", routeattr.Numbered | routeattr.Local | routeattr.Stream},
	{"/v1/agent/", routeattr.Numbered | routeattr.Local},
	{"/debug/", routeattr.Numbered | routeattr.Local},
	{"/_link/", routeattr.Local | routeattr.Stream | routeattr.ReportsHealth}, // package links serves these to client nodes
	{"/v1/event/", eventData},
	{"/v1/session/", clusterData | routeattr.Session},
	{"/v1/txn", clusterData | routeattr.Txn},
	{"/v1/snapshot", clusterData | routeattr.Stream},
	{"/v1/catalog/", catalogData},
	{"/v1/health/", catalogData},
	{"/v1/query", catalogData},
}
