package conformance;

import org.junit.jupiter.api.extension.*;

/** Runs a test method only if the runner assigns it to this JVM. */
public final class Selection implements ExecutionCondition {
    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        boolean isMethod = context.getTestMethod().isPresent() && !context.getUniqueId().contains("test-template-invocation");
        if (!isMethod) return ConditionEvaluationResult.enabled("decided per method");
        String method = context.getRequiredTestClass().getName() + "#" + context.getRequiredTestMethod().getName();
        return Boolean.parseBoolean(Runner.call("claim", method))
            ? ConditionEvaluationResult.enabled("claimed")
            : ConditionEvaluationResult.disabled("not selected, or claimed by another JVM");
    }
}
