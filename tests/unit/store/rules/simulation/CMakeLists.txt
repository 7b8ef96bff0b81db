# SPDX-License-Identifier: MIT
# The simulation is a program of its own, because scheduler.cpp replaces klock's clock, its waits and its random numbers.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_executable(klock_simulation ${sources})
target_link_libraries(klock_simulation PRIVATE klock_store_rules GTest::gtest_main)
target_include_directories(klock_simulation PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_options(klock_simulation PRIVATE LINKER:--wrap=_ZN5klock9BootClock3nowEv LINKER:--wrap=_ZN5klock12random_belowEm
                    LINKER:--wrap=_ZN5klock10wait_readyEisNSt6chrono10time_pointINS_9BootClockENS0_8durationIlSt5ratioILl1ELl1000000000EEEEEENS_9InterruptE)
if(KLOCK_SANITIZE)
  target_compile_definitions(klock_simulation PRIVATE KLOCK_SANITIZED)
  set(filter --gtest_filter=-SimulationFinds.*)  # a planted bug may need more steps than a sanitizer has time for
else()
  target_compile_options(klock_simulation PRIVATE -O1)  # unlike other tests, it takes longer to run than to optimise
endif()
klock_test(unit.simulation COST 20 COMMAND klock_simulation --gtest_brief=1 ${filter})
