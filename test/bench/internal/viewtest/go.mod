// This package needs engine/internal, and the benchmarks need this package. Only a path below engine/ permits both. As a
// module that exists only in this folder, it adds nothing to the published API. test/bench/go.mod selects its dependencies.
module github.com/holdfastdb/terraform-provider-holdfast/engine/viewtest

go 1.27.0
