"""`tools/dev mutate PACKAGE`: make small changes to a package, and list those that no everyday test notices.

    tools/dev mutate quorum                                     start or resume, against tests/core/quorum
    tools/dev mutate quorum --survivors                         run only the mutants that have survived so far
    tools/dev mutate quorum --survivors --tests tests/cluster   run those against the everyday tests at other paths
    tools/dev mutate replica --only fence promises.PromiseBook  mutate only these modules, classes or functions

mutmut makes and runs the mutants, in a copy of the checkout under build/mutate. Delete that folder to start again.
A result is kept until its function, a test module that reaches it, or --tests changes.
"""
