"""What a route table is made of: routes, a matcher for raw paths (`path_tree`), and typed parameters."""
