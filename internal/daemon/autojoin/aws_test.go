// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A lookupCase is an entry's options, the addresses that it finds, and part of its error.
type lookupCase struct{ options, want, err string }

func (tc lookupCase) check(t *testing.T, finder *Finder) {
	t.Helper()
	got, err := finder.Addresses(t.Context())
	if strings.Join(got, " ") != tc.want || (err == nil) != (tc.err == "") {
		t.Errorf("%s: got %v, %v; want %s", tc.options, got, err, tc.want)
	}
	if err != nil && (!strings.Contains(err.Error(), tc.err) || strings.Contains(err.Error(), "SECRET")) {
		t.Errorf("%s: got %v, want %q without a secret", tc.options, err, tc.err)
	}
}

// unsetVariables removes the variables with one of the prefixes until the test ends.
func unsetVariables(t *testing.T, prefixes ...string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			t.Setenv(name, "")
			_ = os.Unsetenv(name) // the name is valid
		}
	}
}

// newFakeAWS starts the metadata of an instance and of a task, and the APIs of EC2 and ECS. The machine's role has the
// key ROLE. It returns the URL.
func newFakeAWS(t *testing.T) string {
	mux := http.NewServeMux()
	for pattern, body := range map[string]string{
		"PUT /latest/api/token":                               "token",
		"GET /latest/dynamic/instance-identity/document":      `{"region": "eu-west-1"}`,
		"GET /latest/meta-data/iam/security-credentials/{$}":  "node",
		"GET /latest/meta-data/iam/security-credentials/node": `{"Code": "Success", "AccessKeyId": "ROLE", "SecretAccessKey": "SECRET", "Token": "SECRET", "Expiration": "2999-01-01T00:00:00Z"}`,
		"GET /container/task":                                 `{"TaskARN": "arn:aws:ecs:ap-south-1:1:task/shop/1"}`,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
			fmt.Fprint(w, body)
		})
	}
	mux.HandleFunc("POST /{$}", serveAWS)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	unsetVariables(t, "AWS_", "ECS_")
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	return server.URL
}

var signatureScope = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=(\w+)/\d+/([\w-]+/\w+)/aws4_request`)

// serveAWS answers by the key, the region and the service that a request was signed for.
func serveAWS(w http.ResponseWriter, r *http.Request) {
	scope := signatureScope.FindStringSubmatch(r.Header.Get("Authorization"))
	switch {
	case scope == nil:
		w.WriteHeader(http.StatusUnauthorized)
	case scope[1] == "GUEST":
		http.Error(w, `<Response><Errors><Error><Code>UnauthorizedOperation</Code><Message>Not allowed.</Message></Error></Errors></Response>`, http.StatusForbidden)
	case scope[1] == "MISTYPED":
		http.Error(w, `{"__type": "InvalidSignatureException", "message": "The signature differs.\n\nx-amz-security-token:SECRET"}`, http.StatusBadRequest)
	case scope[2] == "eu-west-1/ec2":
		serveEC2(w, r)
	case scope[2] == "ap-south-1/ecs":
		serveECS(w, r)
	default:
		fmt.Fprint(w, "<DescribeInstancesResponse/>")
	}
}

func serveEC2(w http.ResponseWriter, r *http.Request) {
	const page = `<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"><reservationSet><item><reservationId>r-1</reservationId>
		<instancesSet>%s</instancesSet></item></reservationSet>%s</DescribeInstancesResponse>`
	filters := fmt.Sprint(r.FormValue("Action"), r.FormValue("Filter.1.Name"), r.FormValue("Filter.1.Value.1"), r.FormValue("Filter.2.Value.1"))
	switch {
	case filters != "DescribeInstancestag:rolekey & valuerunning":
		fmt.Fprintf(w, page, "", "")
	case r.FormValue("NextToken") == "":
		fmt.Fprintf(w, page, `<item><instanceId>i-1</instanceId><privateIpAddress>10.0.0.1</privateIpAddress><ipAddress>192.0.2.1</ipAddress><networkInterfaceSet><item>
			<networkInterfaceId>eni-1</networkInterfaceId><privateIpAddress>10.0.9.9</privateIpAddress><ipv6AddressesSet><item><ipv6Address>2001:db8::1</ipv6Address></item></ipv6AddressesSet>
			</item></networkInterfaceSet></item>`, "<nextToken>2</nextToken>")
	default:
		fmt.Fprintf(w, page, `<item><instanceId>i-2</instanceId><privateIpAddress>10.0.0.2</privateIpAddress></item>`, "")
	}
}

func serveECS(w http.ResponseWriter, r *http.Request) {
	var request ecsRequest
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	const task = `{"taskArn": "a", "desiredStatus": %q, "tags": [{"key": "role", "value": %q}], "attachments": [{"details": [{"name": "privateIPv4Address", "value": %q}]}]}`
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	switch {
	case operation == "ListClusters":
		fmt.Fprint(w, `{"clusterArns": ["locked", "10.1.0.1", "10.2.0.1"]}`)
	case request.Cluster == "locked":
		http.Error(w, `{"__type": "AccessDeniedException", "Message": "No."}`, http.StatusBadRequest)
	case operation == "ListTasks" && request.Family == "other":
		fmt.Fprint(w, `{"taskArns": []}`)
	case operation == "ListTasks":
		fmt.Fprint(w, `{"taskArns": ["a", "b", "c"]}`)
	case len(request.Tasks) == 3 && slices.Contains(request.Include, "TAGS"):
		// A cluster is named after the address of its one matching task.
		fmt.Fprintf(w, `{"tasks": [`+task+","+task+","+task+"]}",
			"RUNNING", "key & value", request.Cluster, "RUNNING", "web", "10.9.0.1", "STOPPED", "key & value", "10.9.0.2")
	default:
		w.WriteHeader(http.StatusBadRequest)
	}
}

func TestAWS(t *testing.T) {
	address := newFakeAWS(t)
	check := func(cases ...lookupCase) {
		for _, tc := range cases {
			entry := `provider=aws tag_key=role tag_value="key & value" endpoint=` + address + " " + tc.options
			tc.check(t, NewFinder([]string{entry}, 8300))
		}
	}
	check(
		lookupCase{"", "10.0.0.1:8300 10.0.0.2:8300", ""},
		lookupCase{"addr_type=public_v4", "192.0.2.1:8300", ""},
		lookupCase{"addr_type=public_v6", "[2001:db8::1]:8300", ""},
		lookupCase{"tag_value=other", "", ""},
		lookupCase{"region=us-east-1", "", ""},
		lookupCase{"access_key_id=GUEST secret_access_key=SECRET", "", "(UnauthorizedOperation): Not allowed. The role or user needs ec2:DescribeInstances"},
		lookupCase{"access_key_id=MISTYPED secret_access_key=SECRET session_token=SECRET service=ecs", "", "(InvalidSignatureException): The signature differs"},
	)
	t.Setenv(taskMetadata, address+"/container")
	check(
		lookupCase{"service=ecs ecs_cluster=10.1.0.1", "10.1.0.1:8300", ""},
		lookupCase{"service=ecs ecs_cluster=10.1.0.1 ecs_family=other", "", ""},
		lookupCase{"service=ecs", "10.1.0.1:8300 10.2.0.1:8300", "needs ecs:ListTasks"},
	)
	t.Setenv(taskMetadata, address+"/missing")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	check(
		lookupCase{"", "", "Set region. From a container, the instance's metadata is reachable only if its hop limit"},
		lookupCase{"region=eu-west-1", "", "HttpPutResponseHopLimit"},
		lookupCase{"region=eu-west-1", "", "Attach a role with ec2:DescribeInstances"},
	)
}

// TestAWSEndpoints sends no request. The URLs are those that the SDK's clients for EC2 and ECS select.
func TestAWSEndpoints(t *testing.T) {
	const (
		fips, dualStack = "AWS_USE_FIPS_ENDPOINT=true", "AWS_USE_DUALSTACK_ENDPOINT=true"
		forAll, forEC2  = "AWS_ENDPOINT_URL=https://sts.example", "AWS_ENDPOINT_URL_EC2=https://ec2.example"
		profile         = "AWS_PROFILE=private"
		file            = "[profile private]\nendpoint_url = https://all.file.example\nservices = own\n[services own]\nec2 =\n  endpoint_url = https://ec2.file.example\n"
	)
	for _, tc := range []struct {
		options   string
		variables []string
		want      string // empty for an error
	}{
		{"region=us-east-1", nil, "https://ec2.us-east-1.amazonaws.com"},
		{"region=cn-north-1", nil, "https://ec2.cn-north-1.amazonaws.com.cn"},
		{"region=eusc-de-east-1", nil, "https://ec2.eusc-de-east-1.amazonaws.eu"},
		{"region=eusc-de-east-1 service=ecs", nil, "https://ecs.eusc-de-east-1.amazonaws.eu"},
		{"region=us-iso-east-1", nil, "https://ec2.us-iso-east-1.c2s.ic.gov"},
		{"region=us-east-1", []string{fips}, "https://ec2-fips.us-east-1.amazonaws.com"},
		{"region=us-east-1", []string{dualStack}, "https://ec2.us-east-1.api.aws"},
		{"region=us-east-1 service=ecs", []string{fips, dualStack}, "https://ecs-fips.us-east-1.api.aws"},
		{"region=us-gov-west-1", []string{fips}, "https://ec2.us-gov-west-1.amazonaws.com"},
		{"region=us-gov-west-1 service=ecs", []string{fips}, "https://ecs-fips.us-gov-west-1.amazonaws.com"},
		{"", []string{forAll}, "https://sts.example"},
		{"", []string{forAll, forEC2}, "https://ec2.example"},
		{"service=ecs", []string{forAll, forEC2}, "https://sts.example"},
		{"", []string{"AWS_ENDPOINT_URL_STS=https://sts.example"}, "https://ec2.eu-west-1.amazonaws.com"},
		{"", []string{forAll, forEC2, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true"}, "https://ec2.eu-west-1.amazonaws.com"},
		{"", []string{profile}, "https://ec2.file.example"},
		{"service=ecs", []string{profile}, "https://all.file.example"},
		{"", []string{profile, forAll}, "https://sts.example"},
		{"access_key_id=a secret_access_key=b", []string{forEC2}, "https://ec2.example"},
		{"endpoint=https://option.example", []string{forEC2, fips}, "https://option.example"},
		{"", []string{forEC2, fips}, ""},
	} {
		t.Run(tc.options, func(t *testing.T) {
			newFakeAWS(t)
			if err := os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(file), 0o600); err != nil {
				t.Fatal(err)
			}
			for _, variable := range tc.variables {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			account := accountOf(t, "provider=aws tag_key=a tag_value=b "+tc.options)
			err := account.prepare(t.Context(), http.DefaultClient)
			if account.endpoint != tc.want || (err != nil) != (tc.want == "") {
				t.Errorf("with %v: got %q, %v; want %q", tc.variables, account.endpoint, err, tc.want)
			}
		})
	}
}

func accountOf(t *testing.T, entry string) *awsAccount {
	t.Helper()
	parsed, err := newQuery(entry)
	switch q := parsed.(type) {
	case *ec2Query:
		return q.account
	case *ecsQuery:
		return q.account
	}
	t.Fatalf("%s: %v", entry, err)
	return nil
}

func TestAWSEndpointVariable(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL_EC2", newFakeAWS(t))
	finder := NewFinder([]string{`provider=aws tag_key=role tag_value="key & value"`}, 8300)
	finder.client = &http.Client{Transport: &http.Transport{Proxy: onlyLoopback}}
	lookupCase{"", "10.0.0.1:8300 10.0.0.2:8300", ""}.check(t, finder)
}

// onlyLoopback keeps a request from reaching a real endpoint.
func onlyLoopback(r *http.Request) (proxy *url.URL, err error) {
	if r.URL.Hostname() != "127.0.0.1" {
		err = fmt.Errorf("%s is not the mock", r.URL.Host)
	}
	return nil, err
}
