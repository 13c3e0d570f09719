// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"slices"
	"testing"

	"github.com/hashicorp/hcl/v2/hclparse"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
)

// Terraform invents a random value for each computed string that the mocks lack, and ignores a mock value that the schema lacks.
func TestMockValuesFollowTheSchema(t *testing.T) {
	file, ds := hclparse.NewParser().ParseHCLFile("../../examples/pipeline/tests/mocks/holdfast.tfmock.hcl")
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	schemas, err := protocol.New(provider.New("test")()).GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		t.Fatal(err)
	}
	mocked := map[string]bool{}
	body, _ := file.Body.(*hclsyntax.Body)
	for _, b := range body.Blocks {
		defaults, ds := b.Body.Attributes["defaults"].Expr.Value(nil)
		if ds.HasErrors() {
			t.Fatal(ds)
		}
		for name := range defaults.AsValueMap() {
			mocked[b.Type+" "+b.Labels[0]+"."+name] = true
		}
	}
	emptyIsValid := []string{"provision_sha256", "renewed_certificates", "values", "values_base64"}
	for kind, all := range map[string]map[string]*tfprotov6.Schema{"mock_resource": schemas.ResourceSchemas, "mock_data": schemas.DataSourceSchemas} {
		for typeName, schema := range all {
			for _, a := range schema.Block.Attributes {
				path := kind + " " + typeName + "." + a.Name
				isText := a.ValueType().Equal(tftypes.String) || a.ValueType().Equal(tftypes.Map{ElementType: tftypes.String})
				if a.Computed && !a.Optional && isText && !mocked[path] && !slices.Contains(emptyIsValid, a.Name) {
					t.Errorf("%s has no value", path)
				}
				if a.Computed {
					delete(mocked, path)
				}
			}
		}
	}
	for path := range mocked {
		t.Errorf("%s is not a computed attribute", path)
	}
}
