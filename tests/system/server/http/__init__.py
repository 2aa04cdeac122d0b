"""The HTTP layer: request heads, bodies, responses, connections and their limits."""
