# SPDX-License-Identifier: MIT
# The simulation is a program of its own, because world.cpp replaces klock's clock and its random numbers.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_executable(klock_batch_simulation ${sources})
target_precompile_headers(klock_batch_simulation REUSE_FROM klock_test_headers)
target_link_libraries(klock_batch_simulation PRIVATE klock_app GTest::gtest_main)
target_include_directories(klock_batch_simulation PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_options(klock_batch_simulation PRIVATE LINKER:--wrap=_ZN5klock9BootClock3nowEv LINKER:--wrap=_ZN5klock12random_belowEm)
klock_test(unit.batch_simulation COST 20 COMMAND klock_batch_simulation --gtest_brief=1)
