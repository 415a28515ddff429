package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"
)

// callRestMethods calls every method of sr.Client. It works in a context of its own.
func callRestMethods(registry *sr.Client) {
	const subject = ":.go:rest"
	inContext := sr.InContext(ctx, ".go")
	schema := sr.Schema{
		Schema:         `{"type":"fixed","name":"Id","size":4}`,
		SchemaMetadata: &sr.SchemaMetadata{Tags: map[string][]string{"Id": {"PII"}}},
		SchemaRuleSet:  &sr.SchemaRuleSet{DomainRules: []sr.SchemaRule{{Name: "mask", Type: "ENCRYPT"}}},
	}
	expect(registry.SetMode(inContext, sr.ModeImport)[0], "{ IMPORT <nil>}")
	imported := must(registry.CreateSchemaWithIDAndVersion(inContext, "rest", schema, 70, 3))
	expect([]any{imported.Subject, imported.ID, imported.Version}, "[:.go:rest 70 3]")
	expect(imported.SchemaRuleSet, fmt.Sprint(schema.SchemaRuleSet))
	expect(registry.Mode(sr.WithParams(ctx, sr.DefaultToGlobal), subject)[0].Mode, "IMPORT")
	check(registry.ResetMode(inContext)[0].Err)
	list := sr.Schema{
		Schema:     `{"type":"array","items":"Id"}`,
		References: []sr.SchemaReference{{Name: "Id", Subject: "rest", Version: 3}},
	}
	expect(must(registry.CreateSchema(sr.WithParams(inContext, sr.Normalize), "list", list)).ID, "71")

	expect(must(registry.RegisterSchema(ctx, subject, schema, -1, -1)), "70")
	expect(must(registry.LookupSchema(ctx, subject, schema)).Version, "3")
	expect(len(must(registry.SupportedTypes(ctx))), "3")
	expect(must(registry.Contexts(sr.WithParams(ctx, sr.ContextPrefix(".g")))), "[.go]")
	expect(must(registry.Subjects(inContext)), "[:.go:list :.go:rest]")
	expect(must(registry.SchemaByID(inContext, 70)).SchemaMetadata.Tags, "map[Id:[PII]]")
	expect(must(registry.SchemaByGUID(ctx, imported.GUID)).Schema.Schema, schema.Schema)
	expect(must(registry.SchemaIDsByGUID(ctx, imported.GUID)), "[{.go 70}]")
	expect(must(registry.SchemaTextByID(inContext, 70)), schema.Schema)
	expect(must(registry.SubjectsByID(inContext, 70)), "[:.go:rest]")
	expect(must(registry.SchemaVersionsByID(inContext, 70)), "[{:.go:rest 3}]")
	expect(must(registry.SubjectVersions(ctx, subject)), "[3]")
	expect(must(registry.SchemaByVersion(ctx, subject, -1)).ID, "70")
	expect(must(registry.SchemaTextByVersion(ctx, subject, 3)), schema.Schema)
	expect(len(must(registry.AllSchemas(inContext))), "2")
	expect(must(registry.Schemas(ctx, subject))[0].ID, "70")
	expect(must(registry.SchemaReferences(inContext, "rest", 3))[0].Subject, ":.go:list")
	expect(must(registry.SchemaUsagesByID(inContext, 70))[0].Version, "3")

	expect(registry.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, subject)[0].Level, "FULL")
	expect(registry.Compatibility(ctx, subject)[0].Level, "FULL")
	verdict := must(registry.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -2, sr.Schema{Schema: `"int"`}))
	expect([]bool{verdict.Is, len(verdict.Messages) > 0}, "[false true]")
	expect(registry.ResetCompatibility(ctx, subject)[0].Level, "FULL")

	expectCode(registry.DeleteSchema(ctx, subject, 3, sr.SoftDelete), sr.ErrReferenceExists)
	expectCode(registry.DeleteContext(ctx, ".go"), sr.ErrContextNotEmpty)
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		expect(must(registry.DeleteSubject(inContext, "list", how)), "[1]")
		check(registry.DeleteSchema(ctx, subject, 3, how))
	}
	check(registry.DeleteContext(ctx, ".go"))
	expect(must(registry.Contexts(ctx)), "[.]")
}

func expect(actual any, expected string) {
	if text := fmt.Sprint(actual); text != expected {
		panic(fmt.Sprintf("expected %s, got %s", expected, text))
	}
}
