package conformance;

import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.*;

import java.io.*;
import java.util.*;

/** Reports the start and the result of each test. A test is named `class#method(invocation)`. */
public final class Results implements TestExecutionListener {
    private final Map<String, Integer> invocations = new HashMap<>();

    @Override
    public void executionStarted(TestIdentifier id) {
        if (!id.isTest() || !(id.getSource().orElse(null) instanceof MethodSource source)) return;
        String method = source.getClassName() + "#" + source.getMethodName();
        Runner.call("begin", method + "(" + invocations.merge(method, 1, Integer::sum) + ")");
    }

    @Override
    public void executionFinished(TestIdentifier id, TestExecutionResult result) {
        StringWriter failure = new StringWriter();
        result.getThrowable().ifPresent(error -> error.printStackTrace(new PrintWriter(failure)));
        if (!id.isTest()) {
            System.err.print(failure);
            return;
        }
        String need = ExternalServer.takeUnsupported();
        Runner.call("end", need == null ? failure.toString() : "The test needs " + need);
    }
}
